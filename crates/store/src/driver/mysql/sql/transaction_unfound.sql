-- Purpose: returns committed markers that were never confirmed but are old enough to purge anyway.
-- Locks: none.
-- Index: `idx_open`, in order.
-- Guards: the age by `created_at`, which postponing a check does not change.
SELECT `transaction_key` AS transaction_key
FROM `consign_transaction` FORCE INDEX (`idx_open`)
WHERE `confirmed_at` IS NULL
    AND `state` = 'COMMITTED'
    AND `created_at` < UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND
ORDER BY `due_at`
LIMIT ?;
