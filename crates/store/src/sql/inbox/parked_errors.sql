-- Purpose: returns a page of a consumer's failed parked messages, with their last errors.
-- Locks: none.
-- Index: primary key, because a retry moves a row within the index on "due_at".
SELECT "id" AS id,
    "detail" AS detail
FROM "consign_parked_delivery"
WHERE "consumer_name" = :consumer
    AND "id" > :id
    AND "reason" IN ('HELD', 'RETRY')
ORDER BY "id"
LIMIT :limit;
