-- Purpose: returns the next markers in key order, and whether each is old enough to purge.
-- Locks: none.
-- Index: primary key, in order.
-- Guards: only a valid timestamp counts as old.
SELECT "consumer_name" AS consumer_name,
    "business_key" AS business_key,
    @printed("applied_at") AS applied_at,
    @is_undated("applied_at") AS undated,
    COALESCE(@is_dated("applied_at") AND "applied_at" < @timestamp(:applied_before), FALSE) AS old
FROM "consumed_operation"
WHERE "consumer_name" IS NOT NULL
-- ? after: AND @follows_marker
ORDER BY "consumer_name", "business_key"
LIMIT :limit;
