-- Purpose: returns a consumer's purge cut-off; see cutoff_record.sql.
-- Locks: none.
-- Index: primary key.
SELECT "version" AS cutoff_micros
FROM "consign_progress"
WHERE "consumer_name" = 'consign:purge-cutoff'
    AND "aggregate" = :consumer;
