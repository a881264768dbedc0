-- Purpose: the oldest results that may go, once their events have gone.
-- Locks: none.
-- Index: `consign_effect_result_outbox`, in order.
-- Why: those that stay are of events that are dead or discarded, so there are few to skip.
SELECT "event_id"
FROM "consign_effect_result"
WHERE "outbox" = ?
    AND "doubled" = FALSE
    AND "answered_at" < ?
ORDER BY "answered_at"
LIMIT ? OFFSET ?;
