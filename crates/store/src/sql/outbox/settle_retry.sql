-- Purpose: schedules failed events for a retry. The attempt counts.
-- Locks: rows by id ascending, then their index entries.
-- Index: the key on the id.
-- Guards: `status` and `lease_token`, so that only rows that this claim still holds are changed.
-- Why: `consign_delay` saves the producer's requested delay before a relay first overwrites `available_at`, because the retry
--   policy excludes that delay from an event's age.
UPDATE "outbox_event"
SET "status" = 'NEW',
    @save_delay
    "lease_token" = NULL,
    "locked_until" = NULL,
    "available_at" = @after(@now, :delay)
-- ? last_outcome: , "last_outcome" = 'retry'
-- ? last_error: , "last_error" = COALESCE(:error, "last_error")
    @keep(created_at) @keep(sent_at)
WHERE @is_held;
