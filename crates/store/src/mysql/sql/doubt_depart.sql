-- Purpose: copies are about to leave: each effect without a doubt has one now, under its copy's token.
-- Locks: the rows, by primary key ascending; it waits for a settle that is ending one of them.
-- Guards: a doubt that is there stays as it is. The caller reads the tokens afterwards, and then the results.
INSERT INTO `consign_effect_doubt` (`event_id`, `outbox`, `destination`, `token`, `quiet_since`, `doubtful_since`) VALUES
-- @row
    (?, ?, ?, ?, UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND, UTC_TIMESTAMP(6))
-- @end
ON DUPLICATE KEY UPDATE
    `destination` = IF(`doubtful_since` IS NULL, VALUES(`destination`), `destination`),
    `token` = IF(`doubtful_since` IS NULL, VALUES(`token`), `token`),
    `quiet_since` = IF(`doubtful_since` IS NULL, VALUES(`quiet_since`), `quiet_since`),
    `doubtful_since` = COALESCE(`doubtful_since`, VALUES(`doubtful_since`));
