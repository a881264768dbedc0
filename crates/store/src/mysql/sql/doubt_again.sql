-- Purpose: a further copy of a doubtful effect is about to leave.
-- Locks: its row.
-- Index: primary key.
-- Guards: the token of the last copy and no answer: what the decision rested on still holds.
UPDATE `consign_effect_doubt`
SET `quiet_since` = UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND,
    `token` = ?,
    `doubtful_since` = COALESCE(`doubtful_since`, UTC_TIMESTAMP(6))
WHERE `event_id` = ? AND `outbox` = ?
    AND `token` = ?
    AND `outcome` IS NULL;
