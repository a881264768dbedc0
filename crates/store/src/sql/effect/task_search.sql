-- Purpose: returns the business key whose call row has this idempotency key.
-- Locks: none.
-- Index: a prefix of the primary key. Only unfinished keys have such a row.
SELECT "aggregate" AS aggregate
FROM "consign_progress"
WHERE "consumer_name" = :consumer AND "state" = :state
LIMIT 1;
