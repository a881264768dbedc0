-- Purpose: gives new pushes the aggregate type of the earlier ones that push_former_aggregate.sql has found.
-- Locks: the rows, which this transaction has inserted.
-- Index: the key on event_id.
UPDATE "outbox_event"
SET "aggregate_type" = :consumer
    @keep(created_at) @keep(available_at) @keep(locked_until) @keep(sent_at)
WHERE "event_id" IN (:ids);
