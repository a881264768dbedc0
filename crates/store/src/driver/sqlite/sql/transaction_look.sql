-- Purpose: returns the state of a transaction's marker and the current time, to answer the broker's check-back.
-- Locks: none.
-- Index: primary key.
-- Guards: it runs alone, and so reads a fresh snapshot.
SELECT (
        SELECT "state"
        FROM "consign_transaction"
        WHERE "transaction_key" = ?
    ) AS state,
    CAST(ROUND((julianday('now') - 2440587.5) * 86400000.0) AS INTEGER) * 1000 AS now_micros;
