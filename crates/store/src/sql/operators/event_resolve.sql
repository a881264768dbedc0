-- Purpose: marks a DEAD or DISCARDED event as SENT, after an operator confirmed that its HTTP call succeeded.
-- Locks: the row, then its `idx_pending` entry.
-- Index: primary key.
-- Guards: `status`.
UPDATE "outbox_event"
SET "status" = 'SENT'
-- ? sent_at: , "sent_at" = @now
-- ? last_outcome: , "last_outcome" = 'resolved'
-- ? last_error: , "last_error" = NULL
    @keep(created_at)
    @keep(available_at)
    @keep(locked_until)
WHERE "event_id" IN (:ids)
    AND "status" = 'DEAD' -- ? !was_discarded
-- ? was_discarded: AND "status" = 'DISCARDED'
;
