-- Purpose: returns the oldest HTTP call results, which can be purged once their events are gone.
-- Locks: none.
-- Index: `idx_outbox`, in order.
-- Why: OFFSET stays small, because only the results of dead or discarded events are kept.
SELECT "event_id"
FROM "consign_effect_result"
WHERE "outbox" = :outbox
    AND "doubled" = FALSE
    AND "answered_at" < @timestamp(:before)
ORDER BY "answered_at"
LIMIT :limit OFFSET :offset;
