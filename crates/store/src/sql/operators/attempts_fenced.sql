-- Purpose: lists the event id of each publish result that was rejected because the lease was lost.
-- Locks: none.
-- Index: the index on `outcome`.
SELECT "event_id" AS event_id
FROM "consign_attempt"
WHERE "outcome" = 'fenced';
