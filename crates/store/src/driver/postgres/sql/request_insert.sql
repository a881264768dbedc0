-- Purpose: inserts an idempotency key, unless it exists, as the first write of the request's transaction.
-- Locks: the new row and an advisory lock on a 64-bit hash of the key, until that transaction ends.
-- Guards: the primary key lets only one request run. ON CONFLICT would wait for a duplicate request that is in progress, so
--   nothing is inserted unless the advisory lock is free. A hash collision only makes a request try again.
-- Why: the table's oid seeds the hash, because all schemas of a database share the advisory locks.
INSERT INTO "consign_idempotency" ("caller", "token", "fingerprint")
SELECT :caller, :token, :fingerprint
WHERE pg_try_advisory_xact_lock(hashtextextended(
    encode(:caller, 'hex') || '/' || encode(:token, 'hex'),
    @integer(CAST(to_regclass('consign_idempotency') AS OID))))
@unless_taken("caller", "token");
