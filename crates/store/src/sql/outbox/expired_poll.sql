-- Purpose: tells whether a sweep would find a row, without locking it.
-- Locks: none. It has no parameters, so that it can be part of a query on many outboxes.
-- Index: the SENDING range of the pending index. ORDER BY keeps the planner on that index.
SELECT @index_hint(claimed, "idx_pending") 1 AS found
FROM "outbox_event" AS claimed
WHERE claimed."status" = 'SENDING'
    AND (claimed."locked_until" <= @now OR claimed."locked_until" IS NULL)
ORDER BY claimed."available_at"
LIMIT 1;
