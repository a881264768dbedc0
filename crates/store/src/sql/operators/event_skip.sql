-- Purpose: marks waiting events as DEAD, because an operator has skipped them.
-- Locks: rows by primary key ascending, then their `idx_pending` entries.
-- Index: the key on `event_id`.
-- Guards: `status`. The caller has locked the rows with events_lock.sql, which leaves out those with a valid lease, and checks
--   the number of affected rows.
UPDATE "outbox_event"
SET "status" = 'DEAD',
    @keep_long_delay
    "lease_token" = NULL,
    "locked_until" = NULL
-- ? last_outcome: , "last_outcome" = 'dead'
-- ? last_error: , "last_error" = COALESCE(:error, "last_error")
    @keep(created_at) @keep(available_at) @keep(sent_at)
WHERE "event_id" IN (:ids)
    AND @recheck("status" IN ('NEW', 'SENDING'));
