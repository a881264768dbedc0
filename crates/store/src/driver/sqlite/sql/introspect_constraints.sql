-- Purpose: returns the definition of a table, which contains its CHECK constraints.
-- Locks: none.
SELECT "sql" AS definition
FROM sqlite_schema
WHERE "type" = 'table' AND "name" = :name COLLATE NOCASE;
