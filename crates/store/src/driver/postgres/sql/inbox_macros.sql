-- Purpose: PostgreSQL's spellings of the inbox macros.
-- Why: '-infinity' is older than any cut-off, but says nothing about when a marker was written.

-- @define is_dated(time)
isfinite({time})

-- If one aggregate has most of the parked rows, the planner expects as many for any other, and scans the table. It expects few
-- in a range with unknown ends. OFFSET keeps the lookup apart.

-- @define rows_of_listed_aggregates
(SELECT :keys AS name) AS wanted
    CROSS JOIN LATERAL (
        SELECT * FROM "consign_parked_delivery"
        WHERE "consumer_name" IN (:consumers) AND @has_place AND "aggregate" >= wanted.name AND "aggregate" <= wanted.name
        OFFSET 0
    ) AS listed
-- @define join_followers(of)
CROSS JOIN LATERAL (
    SELECT "id" FROM "consign_parked_delivery"
    WHERE "consumer_name" = :consumer AND "reason" = 'BEHIND' AND "aggregate" >= {of}."aggregate" AND "aggregate" <= {of}."aggregate"
    OFFSET 0
) AS waiting
