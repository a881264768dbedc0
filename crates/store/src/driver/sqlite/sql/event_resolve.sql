-- Purpose: marks a DEAD event as SENT, after an operator confirmed that its HTTP call succeeded.
-- Locks: the write lock, held by the transaction.
-- Index: primary key.
-- Guards: `status` = 'DEAD'.
UPDATE "outbox_event"
SET "status" = 'SENT'
-- ? sent_at: , "sent_at" = strftime('%Y-%m-%d %H:%M:%f000', 'now')
-- ? last_outcome: , "last_outcome" = 'resolved'
-- ? last_error: , "last_error" = NULL
WHERE "event_id" IN (?)
    AND "status" = 'DEAD';
