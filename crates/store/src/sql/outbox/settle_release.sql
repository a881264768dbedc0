-- Purpose: returns claimed events to NEW without counting the attempt: they were not tried, or the destination was at fault.
-- Locks: rows by id ascending, then their index entries.
-- Index: the key on the id.
-- Guards: `status` and `lease_token`, so that only rows that this claim still holds are changed. `attempts` is computed from
--   the row, never from an earlier read.
UPDATE "outbox_event"
SET "status" = 'NEW',
    @save_delay
    "lease_token" = NULL,
    "locked_until" = NULL,
    "attempts" = @greatest("attempts", 1) - 1,
    "available_at" = @after(@now, :delay)
-- ? last_outcome: , "last_outcome" = 'released'
-- ? last_error: , "last_error" = COALESCE(:error, "last_error")
    @keep(created_at) @keep(sent_at)
WHERE @is_held;
