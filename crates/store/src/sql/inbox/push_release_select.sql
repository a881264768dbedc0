-- Purpose: returns a row if an operator has released a direct push from this cut-off; see push_release_record.sql.
-- Locks: none.
-- Index: primary key.
-- Why: data format 6 has the constant 10^15 in place of the time of the release.
SELECT "version" AS released_micros
FROM "consign_progress"
WHERE "consumer_name" = 'consign:released-push'
    AND "aggregate" = :key
    AND CASE WHEN "version" = 1000000000000000 THEN @epoch_micros("updated_at") ELSE "version" END >= :cutoff;
