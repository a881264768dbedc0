-- Purpose: returns the state of a transaction's marker and the database's time, to answer the broker's check-back.
-- Locks: none.
-- Index: primary key.
-- Guards: it runs alone, under READ COMMITTED, and so reads a fresh snapshot.
SELECT (
        SELECT "state"
        FROM "consign_transaction"
        WHERE "transaction_key" = :key
    ) AS state,
    @utc_epoch_micros(@utc_now) AS now_micros;
