-- Purpose: deletes a marker, to replace it with that of a reprocessed conflict, or after a push that never succeeded.
-- Locks: the row.
-- Index: primary key.
DELETE FROM "consumed_operation"
WHERE "consumer_name" = :consumer
    AND "business_key" = :key;
