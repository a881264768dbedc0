-- Purpose: returns the oldest unresolved dead letters with a given reason.
-- Locks: none.
-- Index: `idx_id`, in order.
SELECT `consumer_name` AS consumer_name,
    COALESCE(`message_id`, `business_key`) AS trace_id,
    TIMESTAMPDIFF(MICROSECOND, `first_seen_at`, NOW(6)) AS age_micros
FROM `consign_dead_delivery` FORCE INDEX (`idx_id`)
WHERE `id` > 0
    AND `resolved_at` IS NULL
    AND `reason` = ?
ORDER BY `id`
LIMIT ?;
