-- Purpose: tells an idle relay whether any event is due, at a fraction of the cost of a claim.
-- Locks: none. It has no parameters, so that it can run outside a transaction.
-- Index: the first entry of the pending index. ORDER BY keeps the planner on that index.
SELECT @index_hint(due, "idx_pending") 1 AS found
FROM "outbox_event" AS due
WHERE @is_due
ORDER BY due."available_at"
LIMIT 1;
