-- Purpose: postpones rows that have a duplicate id, so that they leave the front of the index, and records why.
-- Locks: rows by id ascending.
-- Index: an index that starts with the id.
-- Guards: `status` = 'NEW'. `available_at` only moves later.
UPDATE "outbox_event"
SET @save_delay
    "available_at" = @greatest("available_at", @after(@now, :delay))
-- ? last_error: , "last_error" = :error
    @keep(created_at) @keep(locked_until) @keep(sent_at)
WHERE "event_id" IN (:ids)
    AND @recheck("status" = 'NEW');
