-- Purpose: counts one consumer's parked messages, up to its bound.
-- Locks: none.
-- Index: any that starts with consumer_name, at most LIMIT entries.
SELECT COUNT(*) AS messages
FROM (
    SELECT 1 AS one
    FROM "consign_parked_delivery"
    WHERE "consumer_name" = :consumer
    LIMIT :limit
) AS parked;
