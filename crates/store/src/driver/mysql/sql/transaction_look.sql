-- Purpose: returns the state of a transaction's marker and the database's time, to answer the broker's check-back.
-- Locks: none.
-- Index: primary key.
-- Guards: it runs outside any transaction, under READ COMMITTED, and so reads a fresh snapshot.
SELECT (
        SELECT `state`
        FROM `consign_transaction`
        WHERE `transaction_key` = ?
    ) AS state,
    TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)) AS now_micros;
