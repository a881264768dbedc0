-- Purpose: returns the fingerprint and stored response for an idempotency key.
-- Locks: the write lock, held by the transaction.
-- Index: primary key.
SELECT "fingerprint", "status", "headers", "body",
    substr("created_at", 1, 19) AS dated
FROM "consign_idempotency"
WHERE "caller" = ?
    AND "token" = ?;
