-- Purpose: deletes a marker, so that a message that conflicted with it can be applied instead.
-- Locks: the row.
-- Index: primary key.
DELETE FROM "consumed_operation"
WHERE "consumer_name" = :consumer
    AND "business_key" = :key;
