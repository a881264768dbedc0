-- Purpose: returns the version and state that a consumer has reached for the listed aggregates.
-- Locks: the rows, by primary key ascending, so that no other transaction advances them.
-- Index: primary key.
SELECT "aggregate" AS aggregate,
    @integer("version") AS version,
    "state" AS state
FROM "consign_progress" @force_index(PRIMARY)
WHERE "consumer_name" = :consumer
    AND "aggregate" IN (:keys)
ORDER BY "aggregate"
@for_update;
