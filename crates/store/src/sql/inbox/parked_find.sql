-- Purpose: returns a consumer's parked messages with the listed digests, without their payloads.
-- Locks: none.
-- Index: the unique key on consumer and digest.
SELECT "content_digest" AS content_digest,
    "id" AS id,
    "business_key" AS business_key,
    "message_type" AS message_type,
    "source" AS source,
    "headers" AS headers,
    "detail" AS detail,
    @integer("attempts") AS attempts,
    @next_try AS due_at,
    @is_waiting_message AS is_waiting
FROM "consign_parked_delivery"
WHERE "consumer_name" = :consumer
    AND "content_digest" IN (:keys);
