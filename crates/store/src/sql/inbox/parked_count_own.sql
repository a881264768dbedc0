-- Purpose: counts the parked messages of some consumers that are due within a time, up to a bound.
-- Locks: none.
-- Index: (consumer_name, due_at), at most LIMIT entries.
SELECT COUNT(*) AS messages
FROM (
    SELECT 1 AS one
    FROM "consign_parked_delivery" @force_index("idx_due")
    WHERE "consumer_name" IN (:consumers)
        AND "due_at" <= @after(@now, :within)
    LIMIT :limit
) AS parked;
