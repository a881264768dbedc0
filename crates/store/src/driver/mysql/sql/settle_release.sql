-- Purpose: returns claimed events to NEW without counting the attempt: they were not tried, or the destination was at fault.
-- Locks: rows by primary key ascending, then their `idx_pending` entries.
-- Index: primary key.
-- Guards: `status` and `lease_token`, so that only rows that this claim still holds are changed. `attempts` is computed from
--   the row, never from an earlier read.
UPDATE `outbox_event`
SET `status` = 'NEW',
-- ? delay: consign_delay = COALESCE(consign_delay, IF(`last_outcome` IS NULL,
-- ? delay:     GREATEST(TIMESTAMPDIFF(MICROSECOND, `created_at`, `available_at`), 0), 0), 0),
    `lease_token` = NULL,
    `locked_until` = NULL,
    `attempts` = GREATEST(`attempts`, 1) - 1,
    `available_at` = NOW(6) + INTERVAL ? MICROSECOND
-- ? last_outcome: , `last_outcome` = 'released'
-- ? last_error: , `last_error` = COALESCE(?, `last_error`)
-- ? keep_created_at: , `created_at` = `created_at`
-- ? keep_sent_at: , `sent_at` = `sent_at`
WHERE `event_id` IN (?)
    AND `status` = 'SENDING'
    AND `lease_token` = ?;
