-- Purpose: records that transactional messages were found in their topic, and clears their stored copies.
-- Locks: the rows, by primary key ascending.
-- Index: primary key.
-- Guards: only a committed marker can be confirmed, and only once.
UPDATE `consign_transaction`
SET `evidence` = ?,
    `confirmed_at` = UTC_TIMESTAMP(6),
    `headers` = NULL,
    `payload` = NULL
WHERE `transaction_key` IN (?)
    AND `state` = 'COMMITTED'
    AND `confirmed_at` IS NULL;
