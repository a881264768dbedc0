-- Purpose: marks events as DEAD whose lease expired and that have reached the attempt limit.
-- Locks: rows by id ascending; they are already locked.
-- Index: the key on the id.
-- Guards: `status`. The caller checks the number of affected rows.
UPDATE "outbox_event"
SET "status" = 'DEAD',
    @keep_long_delay
    "lease_token" = NULL,
    "locked_until" = NULL
-- ? last_outcome: , "last_outcome" = 'swept'
-- ? last_error: , "last_error" = COALESCE(:error, "last_error")
    @keep(created_at) @keep(available_at) @keep(sent_at)
WHERE "event_id" IN (:ids)
    AND @recheck("status" = 'SENDING');
