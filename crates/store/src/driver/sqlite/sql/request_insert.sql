-- Purpose: inserts an idempotency key, unless it exists, as the first write of the request's transaction.
-- Locks: the write lock, held by the transaction.
-- Guards: the primary key lets only one request run.
INSERT INTO "consign_idempotency" ("caller", "token", "fingerprint")
SELECT :caller, :token, :fingerprint
WHERE NOT EXISTS (SELECT 1 FROM "consign_idempotency" WHERE "caller" = :caller AND "token" = :token);
