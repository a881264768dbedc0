-- Purpose: deletes a check's previous discrepancies, in the transaction that records the new run.
-- Locks: the deleted rows.
-- Index: primary key.
DELETE FROM "consign_discrepancy"
WHERE "check_name" = :check;
