-- Purpose: returns a consumer's committed markers for the listed keys.
-- Locks: none.
-- Index: primary key.
SELECT @marker_columns
FROM "consumed_operation"
WHERE "consumer_name" = :consumer
    AND "business_key" IN (:keys);
