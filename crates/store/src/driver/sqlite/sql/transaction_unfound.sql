-- Purpose: returns committed markers that were never confirmed but are old enough to purge anyway.
-- Locks: none.
-- Index: `consign_transaction_open`, in order.
-- Guards: the age by `created_at`, which postponing a check does not change.
SELECT "transaction_key" AS transaction_key
FROM "consign_transaction"
WHERE "confirmed_at" IS NULL
    AND "state" = 'COMMITTED'
    AND "created_at" < strftime('%Y-%m-%d %H:%M:%f000', 'now', ?)
ORDER BY "due_at"
LIMIT ?;
