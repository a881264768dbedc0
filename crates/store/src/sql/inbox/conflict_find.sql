-- Purpose: returns a consumer's conflicts for the listed business keys.
-- Locks: none.
-- Index: a prefix of the unique key on consumer, key and digest.
SELECT "business_key" AS business_key,
    "content_digest" AS content_digest,
    "event_id" AS event_id,
    "existing_event_id" AS existing_event_id,
    "existing" AS existing,
    @printed("last_seen_at") AS last_seen_at,
    "resolution" AS resolution,
    "id" AS id
FROM "consign_conflict"
WHERE "consumer_name" = :consumer
    AND "business_key" IN (:keys)
LIMIT 10000;
