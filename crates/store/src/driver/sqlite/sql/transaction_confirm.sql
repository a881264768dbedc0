-- Purpose: records that transactional messages were found in their topic, and clears their stored copies.
-- Locks: the write lock.
-- Index: primary key.
-- Guards: only a committed marker can be confirmed, and only once.
UPDATE "consign_transaction"
SET "evidence" = ?,
    "confirmed_at" = strftime('%Y-%m-%d %H:%M:%f000', 'now'),
    "headers" = NULL,
    "payload" = NULL
WHERE "transaction_key" IN (?)
    AND "state" = 'COMMITTED'
    AND "confirmed_at" IS NULL;
