-- Purpose: returns a consumer's conflicts for the listed business keys.
-- Locks: none.
-- Index: a prefix of the unique index on consumer, key and content.
SELECT "business_key" AS business_key,
    "content_digest" AS content_digest,
    "event_id" AS event_id,
    "last_seen_at" AS last_seen_at,
    "resolution" AS resolution
-- ? id: , "id" AS id
FROM "consign_conflict"
WHERE "consumer_name" = ?
    AND "business_key" IN (?)
LIMIT 10000;
