-- Purpose: deletes the oldest runs of a check.
-- Locks: the write lock.
-- Index: primary key.
DELETE FROM "consign_reconcile"
WHERE "check_name" = ?
    AND "run" <= ?;
