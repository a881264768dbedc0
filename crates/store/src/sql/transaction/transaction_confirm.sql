-- Purpose: records that transactional messages were found in their topic, and clears their stored copies.
-- Locks: the rows, by primary key ascending.
-- Index: primary key.
-- Guards: only a committed marker can be confirmed, and only once.
UPDATE "consign_transaction"
SET "evidence" = :evidence,
    "confirmed_at" = @utc_now,
    "headers" = NULL,
    "payload" = NULL
WHERE "transaction_key" IN (:keys)
    AND "state" = 'COMMITTED'
    AND "confirmed_at" IS NULL;
