-- Purpose: returns the number of committed but unconfirmed transactions, and the age of the oldest.
-- Locks: none.
-- Index: `consign_transaction_open`, as a covering index.
SELECT COUNT(*) AS unconfirmed,
    CAST(ROUND((julianday('now') - julianday(MIN("created_at"))) * 86400000.0) AS INTEGER) * 1000 AS oldest_micros
FROM "consign_transaction"
WHERE "confirmed_at" IS NULL
    AND "state" = 'COMMITTED';
