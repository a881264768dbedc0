-- Purpose: returns the next markers in key order, and whether each is old enough to purge.
-- Locks: none.
-- Index: primary key, in order.
-- Guards: only timestamps in the sortable text format count as old, because SQLite accepts any value and sorts every number
--   before any text.
SELECT "consumer_name" AS consumer_name,
    "business_key" AS business_key,
    CAST("applied_at" AS TEXT) AS applied_at,
    "applied_at" IS NULL AS undated,
    COALESCE(typeof("applied_at") = 'text'
        AND "applied_at" GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9] [0-9][0-9]:[0-9][0-9]*'
        AND "applied_at" < ?, 0) AS old
FROM "consumed_operation"
WHERE "consumer_name" IS NOT NULL
-- ? after:     AND "consumer_name" >= ? AND ("consumer_name", "business_key") > (?, ?)
ORDER BY "consumer_name", "business_key"
LIMIT ?;
