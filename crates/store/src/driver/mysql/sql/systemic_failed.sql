-- Purpose: records a systemic failure of a route or consumer, and optionally pauses it.
-- Locks: the row.
-- Index: primary key.
-- Why: a failure after a success starts a new incident. A report without a pause does not end an existing pause, and a pause
--   that is reported after the success that ended it is ignored.
INSERT INTO `consign_trouble` (`owner`, `scope`, `reason`, `began_at`, `failed_at`, `paused_until`)
VALUES (
    ?, ?, ?,
    UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND,
    UTC_TIMESTAMP(6),
    UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND
)
ON DUPLICATE KEY UPDATE
    `began_at` = IF(`succeeded_at` >= `began_at`, VALUES(`began_at`), LEAST(`began_at`, VALUES(`began_at`))),
    `reason` = VALUES(`reason`),
    `failed_at` = VALUES(`failed_at`),
    `paused_until` = IF(
        `succeeded_at` > VALUES(`began_at`),
        `paused_until`,
        COALESCE(VALUES(`paused_until`), `paused_until`)
    );
