-- Purpose: returns committed markers that were never confirmed but are old enough to purge anyway.
-- Locks: none.
-- Index: `idx_open`, in order.
-- Guards: the age by `created_at`, which postponing a check does not change.
SELECT "transaction_key" AS transaction_key
FROM "consign_transaction" @force_index("idx_open")
WHERE "confirmed_at" IS NULL
    AND "state" = 'COMMITTED'
    AND "created_at" < @before(@utc_now, :age)
ORDER BY "due_at"
LIMIT :limit;
