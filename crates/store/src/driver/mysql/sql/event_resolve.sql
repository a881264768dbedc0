-- Purpose: marks a DEAD event as SENT, after an operator confirmed that its HTTP call succeeded.
-- Locks: the row, then its `idx_pending` entry.
-- Index: primary key.
-- Guards: `status` = 'DEAD'.
UPDATE `outbox_event`
SET `status` = 'SENT'
-- ? sent_at: , `sent_at` = NOW(6)
-- ? last_outcome: , `last_outcome` = 'resolved'
-- ? last_error: , `last_error` = NULL
-- ? keep_created_at: , `created_at` = `created_at`
-- ? keep_available_at: , `available_at` = `available_at`
-- ? keep_locked_until: , `locked_until` = `locked_until`
WHERE `event_id` IN (?)
    AND `status` = 'DEAD';
