-- Purpose: returns the reason and resolution of a consumer's dead letters with the listed content digests.
-- Locks: none.
-- Index: the unique index on consumer and content.
SELECT "content_digest" AS content_digest,
    "reason" AS reason,
    "last_seen_at" AS last_seen_at,
    "resolution" AS resolution
-- ? id: , "id" AS id
FROM "consign_dead_delivery"
WHERE "consumer_name" = ?
    AND "content_digest" IN (?);
