-- Purpose: returns the purge cut-offs of all consumers; see cutoff_record.sql.
-- Locks: none. It has no parameters, so that it can run outside a transaction.
-- Index: primary key.
SELECT "aggregate" AS consumer, "version" AS cutoff_micros
FROM "consign_progress"
WHERE "consumer_name" = 'consign:purge-cutoff';
