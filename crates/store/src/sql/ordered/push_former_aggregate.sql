-- Purpose: returns those of the listed new pushes that follow an unfinished push whose aggregate type is only the consumer's
--   name, as data format 10 writes it.
-- Locks: none.
-- Index: the key on event_id, then `idx_aggregate` up to the consumer's first push of each status.
SELECT pushed."event_id" AS event_id
FROM "outbox_event" AS pushed
WHERE pushed."event_id" IN (:ids)
    AND (@first_push_type(pushed, 'NEW') = :consumer
        OR @first_push_type(pushed, 'SENDING') = :consumer
        OR @first_push_type(pushed, 'DEAD') = :consumer);
