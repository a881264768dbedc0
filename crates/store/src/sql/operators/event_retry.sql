-- Purpose: makes postponed events due now. Their attempts and errors stay.
-- Locks: rows by primary key ascending, then their `idx_pending` entries.
-- Index: the key on `event_id`.
-- Guards: `status` = 'NEW', so that an event that a relay has claimed in the meantime is skipped.
UPDATE "outbox_event"
SET "available_at" = @now
    @keep(created_at)
    @keep(locked_until)
    @keep(sent_at)
WHERE "event_id" IN (:ids)
    AND @recheck("status" = 'NEW');
