-- Purpose: returns the number of committed but unconfirmed transactions, and the age of the oldest.
-- Locks: none.
-- Index: `idx_open`, as a covering index.
SELECT COUNT(*) AS unconfirmed,
    TIMESTAMPDIFF(MICROSECOND, MIN(`created_at`), UTC_TIMESTAMP(6)) AS oldest_micros
FROM `consign_transaction`
WHERE `confirmed_at` IS NULL
    AND `state` = 'COMMITTED';
