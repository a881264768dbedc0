-- Purpose: returns the purge cut-offs that are in the future, which a wrong clock has left; see cutoff_record.sql.
-- Locks: none.
-- Index: a prefix of the primary key.
SELECT "aggregate" AS consumer_name,
    "version" AS cutoff_micros,
    @utc_epoch_micros(@utc_now) AS now_micros
FROM "consign_progress"
WHERE "consumer_name" = 'consign:purge-cutoff'
    AND "version" > @utc_epoch_micros(@utc_now);
