-- Purpose: schedules failed events for a retry. The attempt counts.
-- Locks: rows by primary key ascending, then their `idx_pending` entries.
-- Index: primary key.
-- Guards: `status` and `lease_token`, so that only rows that this claim still holds are changed.
-- Why: `consign_delay` saves the producer's requested delay before a relay first overwrites `available_at`, because the retry
--   policy excludes that delay from an event's age. It comes first, since MySQL assigns from left to right.
UPDATE `outbox_event`
SET `status` = 'NEW',
-- ? delay: consign_delay = COALESCE(consign_delay, IF(`last_outcome` IS NULL,
-- ? delay:     GREATEST(TIMESTAMPDIFF(MICROSECOND, `created_at`, `available_at`), 0), 0), 0),
    `lease_token` = NULL,
    `locked_until` = NULL,
    `available_at` = NOW(6) + INTERVAL ? MICROSECOND
-- ? last_outcome: , `last_outcome` = 'retry'
-- ? last_error: , `last_error` = COALESCE(?, `last_error`)
-- ? keep_created_at: , `created_at` = `created_at`
-- ? keep_sent_at: , `sent_at` = `sent_at`
WHERE `event_id` IN (?)
    AND `status` = 'SENDING'
    AND `lease_token` = ?;
