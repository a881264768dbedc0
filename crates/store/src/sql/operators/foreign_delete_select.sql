-- Purpose: returns the number of rows that other programs have deleted from an append-only table.
-- Locks: none.
SELECT "deleted_rows" FROM "consign_foreign_delete" WHERE "table_name" = :name;
