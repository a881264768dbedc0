-- Purpose: returns a consumer's dead letters with the listed digests, without their payloads.
-- Locks: none.
-- Index: the unique key on consumer and digest.
SELECT "content_digest" AS content_digest,
    "business_key" AS business_key,
    "message_type" AS message_type,
    "source" AS source,
    "headers" AS headers,
    "reason" AS reason,
    @printed("last_seen_at") AS last_seen_at,
    "resolution" AS resolution,
    "id" AS id
FROM "consign_dead_delivery"
WHERE "consumer_name" = :consumer
    AND "content_digest" IN (:keys);
