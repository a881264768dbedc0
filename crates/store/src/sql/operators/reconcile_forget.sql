-- Purpose: deletes the oldest runs of a check.
-- Locks: the deleted rows.
-- Index: primary key.
DELETE FROM "consign_reconcile"
WHERE "check_name" = :check
    AND "run" <= :run;
