-- Purpose: records the outcome of a reprocessed message. The conflict of a skipped message stays unresolved.
-- Locks: the row.
-- Index: the unique key on consumer, key and digest.
-- Guards: "resolution", so that an operator's decision replaces a marker only once.
UPDATE "consign_conflict"
SET "resolution" = :resolution
-- ? !unresolved: , "resolved_at" = @now
WHERE "consumer_name" = :consumer
    AND "business_key" = :key
    AND "content_digest" = :digest
    AND "resolution" = 'reprocessing';
