-- Purpose: returns the number of committed but unconfirmed transactions, and the age of the oldest.
-- Locks: none.
-- Index: `idx_open`.
SELECT COUNT(*) AS unconfirmed,
    @micros_between(MIN("created_at"), @utc_now) AS oldest_micros
FROM "consign_transaction"
WHERE "confirmed_at" IS NULL
    AND "state" = 'COMMITTED';
