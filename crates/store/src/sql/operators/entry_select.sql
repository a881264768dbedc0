-- Purpose: returns the database's time, and an entry with its version, if there is one.
-- Locks: none.
-- Index: primary key.
SELECT @utc_epoch_micros(@utc_now) AS now_micros,
    stored_entry."holder" AS version,
    stored_entry."facts" AS facts
FROM (SELECT 1 AS one) AS clock
LEFT JOIN "consign_process" AS stored_entry ON stored_entry."subject" = :subject;
