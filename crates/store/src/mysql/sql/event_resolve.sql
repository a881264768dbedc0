-- Purpose: people found out that the effect of a dead event was done.
-- Locks: its row, then its `idx_pending` entry.
-- Index: primary key.
-- Guards: `status`: only a dead event is resolved.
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
