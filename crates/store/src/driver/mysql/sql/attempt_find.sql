-- Purpose: returns the latest publish attempts of an event, newest first.
-- Locks: none.
-- Index: `idx_event`, without a sort, because InnoDB appends the primary key. consign owns the table, so FORCE INDEX is safe.
SELECT `relay` AS relay,
    `outcome` AS outcome,
    `detail` AS detail,
    DATE_FORMAT(`recorded_at`, '%Y-%m-%d %H:%i:%s.%f') AS recorded_at
-- ? started_at: , TIMESTAMPDIFF(MICROSECOND, `started_at`, `recorded_at`) AS took_micros
FROM `consign_attempt` FORCE INDEX (`idx_event`)
WHERE `event_id` = ?
ORDER BY `attempt_id` DESC
LIMIT ?;
