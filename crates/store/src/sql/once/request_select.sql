-- Purpose: returns the fingerprint and stored response for an idempotency key.
-- Locks: on MySQL, a shared lock on the row if it exists.
-- Index: primary key.
-- Guards: if the first request is in progress, this fails at once or returns no row. A waiting duplicate therefore holds no
--   connection.
SELECT "fingerprint", "status", "headers", "body",
    @left(@utc_printed("created_at"), 19) AS dated
FROM "consign_idempotency"
WHERE "caller" = :caller
    AND "token" = :token
@unless_in_progress;
