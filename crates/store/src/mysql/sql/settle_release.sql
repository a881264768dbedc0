-- Purpose: rows given back untried, or tried at a destination that was at fault; the claim's attempt is returned.
-- Locks: rows by primary key ascending, then their `idx_pending` entries.
-- Index: primary key.
-- Guards: `status` and `lease_token`: a row that was swept, claimed again or settled is not touched. The attempts
--   are computed from the row, never from a number read earlier.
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
