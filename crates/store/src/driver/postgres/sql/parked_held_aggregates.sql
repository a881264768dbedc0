-- Purpose: tells for each listed aggregate whether a parked message holds it back.
-- Locks: none.
-- Index: the one on aggregates, up to the first row of each.
-- Why: if one aggregate has most of the rows, the planner expects a scan of the table to find any other at once. Only the
--   index can serve this range and order.
SELECT wanted.name AS aggregate,
    (SELECT TRUE
        FROM unnest(ARRAY[
-- @row
            @text(:consumers)
-- @end
        ]) AS consumer(name)
        CROSS JOIN unnest(ARRAY[@reasons_with_place]) AS listed(reason)
        CROSS JOIN LATERAL (
            SELECT 1 FROM "consign_parked_delivery"
            WHERE "consumer_name" = consumer.name AND "reason" = listed.reason
                AND "aggregate" >= wanted.name AND "aggregate" <= wanted.name AND "version" IS NULL
            ORDER BY "aggregate"
            LIMIT 1
        ) AS holder
        LIMIT 1) IS NOT NULL AS is_held
FROM (SELECT :keys AS name) AS wanted;
