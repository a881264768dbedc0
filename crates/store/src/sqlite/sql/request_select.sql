-- Purpose: the marker of a request.
-- Locks: the write lock, held by the unit.
-- Index: primary key.
SELECT "fingerprint", "status", "headers", "body",
    substr("created_at", 1, 19) AS dated
FROM "consign_idempotency"
WHERE "caller" = ?
    AND "token" = ?;
