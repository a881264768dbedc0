-- Purpose: returns the reason and resolution of a consumer's dead letters with the listed content digests.
-- Locks: none.
-- Index: the unique key on consumer and digest.
SELECT "content_digest" AS content_digest,
    "reason" AS reason,
    @printed("last_seen_at") AS last_seen_at,
    "resolution" AS resolution
-- ? id: , "id" AS id
FROM "consign_dead_delivery"
WHERE "consumer_name" = :consumer
    AND "content_digest" IN (:keys);
