-- Purpose: after a settle changed too few rows, shows which rows the claim still holds.
-- Locks: the write lock, held until the transaction ends, so that the result stays true.
-- Index: the unique index on event_id.
SELECT "event_id" AS event_id,
    CAST("status" AS TEXT) AS status,
    "lease_token" AS lease_token
-- ? last_outcome: , "last_outcome" AS last_outcome
FROM "outbox_event"
WHERE "event_id" IN (?)
ORDER BY "event_id";
