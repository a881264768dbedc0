-- Purpose: deletes a marker, so that its key can be applied: after a conflict, or after a push that never succeeded.
-- Locks: the row.
-- Index: primary key.
DELETE FROM "consumed_operation"
WHERE "consumer_name" = :consumer
    AND "business_key" = :key;
