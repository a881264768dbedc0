-- Purpose: puts events aside for good.
-- Locks: rows by primary key ascending, then their `idx_pending` entries.
-- Index: primary key.
-- Guards: `status`: an event on its way or sent is not touched; the caller compares the affected
--   rows with the ids.
UPDATE `outbox_event`
SET `status` = 'DISCARDED',
    `lease_token` = NULL,
    `locked_until` = NULL
-- ? last_outcome: , `last_outcome` = 'discarded'
-- ? keep_created_at: , `created_at` = `created_at`
-- ? keep_available_at: , `available_at` = `available_at`
-- ? keep_sent_at: , `sent_at` = `sent_at`
WHERE `event_id` IN (?)
    AND `status` IN ('NEW', 'DEAD');
