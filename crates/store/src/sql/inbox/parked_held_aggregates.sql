-- Purpose: tells for each listed aggregate whether a parked message holds it back.
-- Locks: none.
-- Index: the one on aggregates, up to the first row of each. The planner could turn EXISTS into a join that reads all rows.
SELECT wanted.name AS aggregate,
    (SELECT "id" FROM "consign_parked_delivery" @force_index("idx_gap")
        WHERE "consumer_name" IN (:consumers) AND @has_place AND "aggregate" = wanted.name
        LIMIT 1) IS NOT NULL AS is_held
FROM (
-- @row UNION ALL
    SELECT :keys AS name
-- @end
) AS wanted;
