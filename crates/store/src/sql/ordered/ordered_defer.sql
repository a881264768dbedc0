-- Purpose: postpones events that are blocked by their aggregate, so that they leave the front of the index.
-- Locks: the rows, which ordered_defer_lock.sql has already locked.
-- Index: the key on event_id.
-- Guards: `status` = 'NEW'. `available_at` only moves later.
-- Why: a `wakeable` postponement leaves the mark that @is_wakeable reads.
UPDATE "outbox_event"
SET @save_delay
    "available_at" = @greatest("available_at", @after(@now, :delay))
    @keep(created_at)
-- ? wakeable: , "locked_until" = @after(@now, :delay)
-- ? !wakeable: @keep(locked_until)
    @keep(sent_at)
WHERE "event_id" IN (:ids)
    AND @recheck("status" = 'NEW');
