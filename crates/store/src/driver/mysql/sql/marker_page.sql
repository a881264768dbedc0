-- Purpose: returns the next markers in key order, and whether each is old enough to purge.
-- Locks: none.
-- Index: primary key, in order.
-- Guards: a zero date never counts as old. Servers without strict mode store one for an invalid value.
-- Why: MySQL and MariaDB both seek the index with these two comparisons, but not with a row-value comparison.
SELECT `consumer_name` AS consumer_name,
    `business_key` AS business_key,
    DATE_FORMAT(`applied_at`, '%Y-%m-%d %H:%i:%s.%f') AS applied_at,
    COALESCE(YEAR(`applied_at`), 0) = 0 AS undated,
    COALESCE(YEAR(`applied_at`) > 0 AND `applied_at` < CAST(? AS DATETIME(6)), FALSE) AS old
FROM `consumed_operation`
WHERE `consumer_name` IS NOT NULL
-- ? after: AND (`consumer_name` > ? OR (`consumer_name` = ? AND `business_key` > ?))
ORDER BY `consumer_name`, `business_key`
LIMIT ?;
