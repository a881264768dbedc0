-- Purpose: records that an in-doubt HTTP call is about to be retried.
-- Locks: the row.
-- Index: primary key.
-- Guards: the previous attempt's token and no recorded response, so that the decision to retry is still valid.
UPDATE `consign_effect_doubt`
SET `quiet_since` = UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND,
    `token` = ?,
    `doubtful_since` = COALESCE(`doubtful_since`, UTC_TIMESTAMP(6))
WHERE `event_id` = ? AND `outbox` = ?
    AND `token` = ?
    AND `outcome` IS NULL;
