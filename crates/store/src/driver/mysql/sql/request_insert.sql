-- Purpose: inserts an idempotency key, unless it exists, as the first write of the request's transaction.
-- Locks: the new row, until that transaction ends.
-- Guards: the primary key lets only one request run. NOWAIT avoids waiting for a duplicate request that is in progress.
INSERT INTO "consign_idempotency" ("caller", "token", "fingerprint")
SELECT :caller, :token, :fingerprint FROM DUAL
WHERE NOT EXISTS (
    SELECT 1 FROM "consign_idempotency" WHERE "caller" = :caller AND "token" = :token
    @unless_in_progress
);
