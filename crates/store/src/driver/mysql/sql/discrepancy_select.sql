-- Purpose: returns a page of a check's discrepancies, starting at a line number.
-- Locks: none.
-- Index: primary key, in order.
SELECT `kind` AS kind,
    `business_key` AS business_key,
    `event_id` AS event_id,
    `place` AS place,
    `detail` AS detail,
    DATE_FORMAT(`first_seen_at`, '%Y-%m-%d %H:%i:%s.%f') AS first_seen_at
FROM `consign_discrepancy`
WHERE `check_name` = ?
    AND `line` >= ?
ORDER BY `line`
LIMIT ?;
