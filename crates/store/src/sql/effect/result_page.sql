-- Purpose: returns the next old HTTP call results, which can be purged once their events are gone.
-- Locks: none.
-- Index: `idx_outbox`, in order. Only results with the same time may need a sort.
-- Why: the results of dead and discarded events stay, so a purge continues `after` the last one that it has examined.
SELECT "event_id" AS event_id,
    @cursor("answered_at") AS due_at,
    @printed("answered_at") AS dated
FROM "consign_effect_result" AS listed
WHERE "outbox" = :outbox
    AND "doubled" = FALSE
    AND "answered_at" < @timestamp(:before)
-- ? after: AND "answered_at" >= @timestamp(:due_at) AND ("answered_at" > @timestamp(:due_at) OR "event_id" > :id)
ORDER BY listed."answered_at", listed."event_id"
LIMIT :limit;
