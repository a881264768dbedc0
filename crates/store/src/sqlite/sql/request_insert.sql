-- Purpose: the marker of a request, the first write of its business transaction.
-- Locks: the write lock, held by the unit.
-- Guards: the primary key decides who runs.
INSERT INTO "consign_idempotency" ("caller", "token", "fingerprint") VALUES (?, ?, ?);
