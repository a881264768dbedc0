-- Purpose: nothing more leaves of a copy; with `cleared` it was the only one, and certainly had no effect.
-- Locks: its row.
-- Index: primary key.
-- Guards: the token: no other copy has left since.
UPDATE `consign_effect_doubt`
SET `quiet_since` = LEAST(`quiet_since`, UTC_TIMESTAMP(6))
-- ? cleared: , `doubtful_since` = NULL
WHERE `event_id` = ? AND `outbox` = ?
    AND `token` = ?;
