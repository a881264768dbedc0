-- Purpose: counts a destination's HTTP calls that have been in doubt for a given time, and those executed twice.
-- Locks: none.
-- Index: `idx_outbox` for the results. The in-doubt table is small.
SELECT (
    SELECT COUNT(*) FROM `consign_effect_doubt`
    WHERE `doubtful_since` <= UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND
        AND `quiet_since` <= UTC_TIMESTAMP(6)
        AND `outbox` = ? AND `destination` = ?
) AS doubtful, (
    SELECT COUNT(*) FROM `consign_effect_result` WHERE `outbox` = ? AND `doubled` = TRUE AND `destination` = ?
) AS doubled;
