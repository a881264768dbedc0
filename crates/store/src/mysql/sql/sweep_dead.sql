-- Purpose: swept rows that reached the attempts cap.
-- Locks: rows by primary key ascending; they are locked already.
-- Index: primary key.
-- Guards: `status`, and the caller compares the affected rows with the ids.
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
