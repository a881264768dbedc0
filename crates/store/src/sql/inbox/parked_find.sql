-- Purpose: returns whether the listed messages are parked for a consumer, and why.
-- Locks: none.
-- Index: the unique key on consumer and digest.
SELECT "content_digest" AS content_digest,
    "detail" AS detail,
    @integer("attempts") AS attempts,
    @printed("due_at") AS due_at
FROM "consign_parked_delivery"
WHERE "consumer_name" = :consumer
    AND "content_digest" IN (:keys);
