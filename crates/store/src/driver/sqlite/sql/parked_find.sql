-- Purpose: returns whether the listed messages are parked for a consumer, and why.
-- Locks: none.
-- Index: the unique index on consumer and content.
SELECT "content_digest" AS content_digest,
    "detail" AS detail,
    CAST("attempts" AS INTEGER) AS attempts,
    "due_at" AS due_at
FROM "consign_parked_delivery"
WHERE "consumer_name" = ?
    AND "content_digest" IN (?);
