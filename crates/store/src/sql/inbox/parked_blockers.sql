-- Purpose: returns the dead or failed parked messages that hold back others. The limit prefers dead ones, and then many followers.
-- Locks: none.
-- Index: the one on aggregates, for all rows of the consumers that have an aggregate; then the primary key.
-- Why: a failed message counts only once it has been parked for :age, because most retries succeed soon.
SELECT head."consumer_name" AS consumer_name,
    head."aggregate" AS aggregate,
    COALESCE(head."message_id", head."business_key") AS trace_id,
    head."reason" AS reason,
    head."detail" AS detail,
    head."content_digest" AS content_digest,
    head."business_key" AS business_key,
    head."message_type" AS message_type,
    head."source" AS source,
    head."headers" AS headers,
    blocker.followers AS followers
FROM (
    SELECT held.head_id AS head_id,
        held.followers AS followers
    FROM (
        SELECT MIN("id") AS head_id,
            COUNT(CASE WHEN "reason" = 'BEHIND' THEN 1 END) AS followers
        FROM "consign_parked_delivery" @force_index("idx_gap")
        WHERE "consumer_name" IN (:consumers)
            AND @has_place
        GROUP BY "aggregate"
    ) AS held
    @join_in_order "consign_parked_delivery" AS earliest ON earliest."id" = held.head_id
    WHERE held.followers > 0
        AND (earliest."reason" = 'DEAD'
            OR earliest."reason" IN ('HELD', 'RETRY') AND earliest."parked_at" <= @before(@now, :age))
    ORDER BY earliest."reason" = 'DEAD' DESC, held.followers DESC, held.head_id
    LIMIT :limit
) AS blocker
@join_in_order "consign_parked_delivery" AS head ON head."id" = blocker.head_id;
