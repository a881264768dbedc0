-- Purpose: the marker of a request, the first write of its business transaction; no row where there is one.
-- Locks: the write lock, held by the unit.
-- Guards: the primary key decides who runs.
INSERT INTO "consign_idempotency" ("caller", "token", "fingerprint")
SELECT ?, ?, ?
WHERE NOT EXISTS (SELECT 1 FROM "consign_idempotency" WHERE "caller" = ? AND "token" = ?);
