-- Purpose: records a success on a route or consumer that has a systemic failure, and ends its pause.
-- Locks: the row.
-- Index: primary key.
-- Why: a success from before the failure began does not end the pause. MySQL assigns from left to right.
UPDATE `consign_trouble`
SET `paused_until` = IF(UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND >= `began_at`, NULL, `paused_until`),
    `succeeded_at` = GREATEST(
        UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND,
        COALESCE(`succeeded_at`, UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND)
    )
WHERE `owner` = ?
    AND `scope` = ?;
