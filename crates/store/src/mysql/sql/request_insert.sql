-- Purpose: the marker of a request, the first write of its business transaction.
-- Locks: the new row, until that transaction ends.
-- Guards: the primary key decides who runs.
INSERT INTO `consign_idempotency` (`caller`, `token`, `fingerprint`) VALUES (?, ?, ?);
