-- Purpose: finds a consumer's messages that wait BEHIND others of their aggregate and whose turn has come, in order.
-- Locks: none.
-- Index: the one on aggregates. It reads all rows of the listed aggregates, or without a list all rows that have one.
-- Guards: a leased message holds back the later ones too, so that only one process at a time works on an aggregate.
SELECT waiting."id" AS id
FROM (
    SELECT "aggregate",
        MIN(CASE WHEN NOT is_free THEN "id" END) AS ahead_id
    FROM (
        SELECT "aggregate",
            "id",
            "reason" = 'BEHIND' AND "consumer_name" = :consumer
                AND ("locked_until" IS NULL OR "locked_until" <= @now) AS is_free
-- ? by_aggregate: FROM @rows_of_listed_aggregates
-- ? !by_aggregate: FROM "consign_parked_delivery" @force_index("idx_gap") WHERE "consumer_name" IN (:consumers) AND @has_place
    ) AS parked
    GROUP BY "aggregate"
    HAVING MIN(CASE WHEN is_free THEN "id" END) = MIN("id")
    ORDER BY MIN("id")
    LIMIT :limit
) AS moving
@join_followers(moving)
WHERE moving.ahead_id IS NULL OR waiting."id" < moving.ahead_id
ORDER BY waiting."id"
LIMIT :limit;
