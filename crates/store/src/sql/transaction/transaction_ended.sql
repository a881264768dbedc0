-- Purpose: returns the markers of confirmed or rolled-back transactions that are old enough to purge.
-- Locks: none.
-- Index: `idx_open` (two partial indexes on PostgreSQL), one range per UNION branch.
-- Guards: the ages. A rollback marker is never postponed, so its `due_at` is its creation time.
SELECT "transaction_key" AS transaction_key
FROM (
    SELECT "transaction_key"
    FROM "consign_transaction"
    WHERE "confirmed_at" < @before(@utc_now, :age)
    ORDER BY "confirmed_at"
    LIMIT :limit
) AS confirmed
UNION ALL
SELECT "transaction_key"
FROM (
    SELECT "transaction_key"
    FROM "consign_transaction"
    WHERE "confirmed_at" IS NULL
        AND "state" = 'ROLLED_BACK'
        AND "due_at" < @before(@utc_now, :age)
    ORDER BY "due_at"
    LIMIT :limit
) AS rolled_back;
