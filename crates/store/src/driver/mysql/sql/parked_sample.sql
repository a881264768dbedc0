-- Purpose: returns a consumer's parked messages that are due first, with their last errors.
-- Locks: none.
-- Index: `idx_due`, at most LIMIT entries.
SELECT COALESCE(`message_id`, `business_key`) AS trace_id,
    `reason` AS reason,
    `detail` AS detail,
    TIMESTAMPDIFF(MICROSECOND, `parked_at`, NOW(6)) AS age_micros
FROM `consign_parked_delivery`
WHERE `consumer_name` = ?
ORDER BY `due_at`
LIMIT ?;
