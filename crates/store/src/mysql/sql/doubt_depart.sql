-- Purpose: copies are about to leave: each effect without a doubt has one now, under its copy's token.
-- Locks: the rows, by primary key ascending; it waits for a settle that is ending one of them.
-- Guards: an existing doubt stays as it is, and so does the row of another outbox where the id alone is unique. The caller
--   reads the tokens afterwards, and then the results.
INSERT INTO `consign_effect_doubt` (`event_id`, `outbox`, `destination`, `token`, `quiet_since`,
-- ? digest:     `digest`,
    `doubtful_since`) VALUES
-- @row
    (?, ?, ?, ?, UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND,
-- ? digest:     ?,
    UTC_TIMESTAMP(6))
-- @end
ON DUPLICATE KEY UPDATE
    `destination` = IF(`doubtful_since` IS NULL AND `outbox` = VALUES(`outbox`), VALUES(`destination`), `destination`),
    `token` = IF(`doubtful_since` IS NULL AND `outbox` = VALUES(`outbox`), VALUES(`token`), `token`),
    `quiet_since` = IF(`doubtful_since` IS NULL AND `outbox` = VALUES(`outbox`), VALUES(`quiet_since`), `quiet_since`),
-- ? digest:     `digest` = IF(`doubtful_since` IS NULL AND `outbox` = VALUES(`outbox`), VALUES(`digest`), `digest`),
    `doubtful_since` = IF(`doubtful_since` IS NULL AND `outbox` = VALUES(`outbox`), VALUES(`doubtful_since`), `doubtful_since`);
