-- Purpose: returns a consumer's committed markers for the listed keys, with their comparison columns as exact text.
-- Locks: none.
-- Index: primary key.
-- Guards: the stored names are returned too, to detect a collation that treats two keys as equal.
SELECT "consumer_name" AS consumer_name,
    "business_key" AS business_key
-- ? event_id: , CAST("event_id" AS TEXT) AS event_id
-- ? comparison_version: , CAST("comparison_version" AS INTEGER) AS comparison_version
-- ? fingerprint: , CAST("fingerprint" AS TEXT) AS fingerprint
-- * comparison: , CAST("comparison" AS TEXT)
FROM "consumed_operation"
WHERE "consumer_name" = ?
    AND "business_key" IN (?);
