-- Purpose: finds out whether a conflict is being reprocessed. Only a conflicting message causes this read.
-- Locks: none.
-- Index: the unique key on consumer, key and digest.
SELECT "resolution" AS resolution
FROM "consign_conflict"
WHERE "consumer_name" = :consumer
    AND "business_key" = :key
    AND "content_digest" = :digest;
