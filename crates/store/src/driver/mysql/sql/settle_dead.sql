-- Purpose: marks claimed events as DEAD.
-- Locks: rows by primary key ascending, then their `idx_pending` entries.
-- Index: primary key.
-- Guards: `status` and `lease_token`, so that only rows that this claim still holds are changed.
UPDATE `outbox_event`
SET `status` = 'DEAD',
    `lease_token` = NULL,
    `locked_until` = NULL
-- ? last_outcome: , `last_outcome` = 'dead'
-- ? last_error: , `last_error` = COALESCE(?, `last_error`)
-- ? keep_created_at: , `created_at` = `created_at`
-- ? keep_available_at: , `available_at` = `available_at`
-- ? keep_sent_at: , `sent_at` = `sent_at`
WHERE `event_id` IN (?)
    AND `status` = 'SENDING'
    AND `lease_token` = ?;
