-- Purpose: marks events as DEAD whose lease expired and that have reached the attempt limit.
-- Locks: rows by primary key ascending; they are already locked.
-- Index: primary key.
-- Guards: `status`. The caller checks the number of affected rows.
UPDATE `outbox_event`
SET `status` = 'DEAD',
    `lease_token` = NULL,
    `locked_until` = NULL
-- ? last_outcome: , `last_outcome` = 'swept'
-- ? last_error: , `last_error` = COALESCE(?, `last_error`)
-- ? keep_created_at: , `created_at` = `created_at`
-- ? keep_available_at: , `available_at` = `available_at`
-- ? keep_sent_at: , `sent_at` = `sent_at`
WHERE `event_id` IN (?)
    AND `status` = 'SENDING';
