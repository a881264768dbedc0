-- Purpose: finds the messages that wait BEHIND another one of their aggregate and whose turn has come, in order.
-- Locks: none.
-- Index: the one on aggregates. It reads all of the consumer's rows that have one, so it runs only while a message waits.
-- Guards: a leased message holds back the later ones too, so that only one process at a time works on an aggregate.
SELECT waiting."id" AS id
FROM (
    SELECT "aggregate",
        MIN(CASE WHEN is_ahead THEN "id" END) AS ahead_id
    FROM (
        SELECT "aggregate",
            "id",
            "reason",
            CASE WHEN "reason" = 'BEHIND' THEN "locked_until" > @now ELSE @still_holds_back END AS is_ahead
        FROM "consign_parked_delivery" @force_index("idx_gap")
        WHERE "consumer_name" = :consumer
            AND "reason" IN ('BEHIND', 'HELD', 'RETRY')
            AND "aggregate" IS NOT NULL
            AND "version" IS NULL
    ) AS parked
    GROUP BY "aggregate"
    HAVING MIN(CASE WHEN "reason" = 'BEHIND' THEN "id" END)
        < COALESCE(MIN(CASE WHEN is_ahead THEN "id" END), MAX("id") + 1)
    ORDER BY MIN("id")
    LIMIT :limit
) AS moving
@join_in_order "consign_parked_delivery" AS waiting @force_index("idx_gap")
    ON waiting."aggregate" = moving."aggregate"
WHERE waiting."consumer_name" = :consumer
    AND waiting."reason" = 'BEHIND'
    AND (moving.ahead_id IS NULL OR waiting."id" < moving.ahead_id)
ORDER BY waiting."id"
LIMIT :limit;
