-- Purpose: tells whether any event can be a postponed follower, so that a healthy backlog needs no search for them.
-- Locks: none.
-- Index: one entry of `idx_pending`. ORDER BY keeps the planner on that index.
SELECT @index_hint(listed, "idx_pending") 1 AS found
FROM "outbox_event" AS listed @ignore_order_index
WHERE "status" = 'NEW'
    AND "available_at" > @now
    AND "available_at" <= @after(@now, :within)
ORDER BY listed."available_at"
LIMIT 1;
