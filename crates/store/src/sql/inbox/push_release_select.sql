-- Purpose: returns a row if an operator has released a direct push from this cut-off; see push_release_record.sql.
-- Locks: none.
-- Index: primary key.
SELECT "version" AS released_micros
FROM "consign_progress"
WHERE "consumer_name" = 'consign:released-push'
    AND "aggregate" = :key
    AND "version" >= :cutoff;
