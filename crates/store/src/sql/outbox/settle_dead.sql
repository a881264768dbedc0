-- Purpose: marks claimed events as DEAD. With `unblocking`, the later events of their aggregates may pass them.
-- Locks: rows by id ascending, then their index entries.
-- Index: the key on the id.
-- Guards: `status` and `lease_token`, so that only rows that this claim still holds are changed.
UPDATE "outbox_event"
SET "status" = 'DEAD',
    @keep_long_delay
    "lease_token" = NULL, -- ? !unblocking
-- ? unblocking: "lease_token" = @unordered_token,
    "locked_until" = NULL
-- ? last_outcome: , "last_outcome" = 'dead'
-- ? last_error: , "last_error" = COALESCE(:error, "last_error")
    @keep(created_at) @keep(available_at) @keep(sent_at)
WHERE @is_held;
