-- Purpose: returns the version and state that a consumer has reached for the listed aggregates.
-- Locks: the write lock, held since BEGIN IMMEDIATE, so that no other transaction advances them.
-- Index: primary key.
SELECT "aggregate" AS aggregate,
    CAST("version" AS INTEGER) AS version,
    "state" AS state
FROM "consign_progress"
WHERE "consumer_name" = ?
    AND "aggregate" IN (?);
