-- Purpose: returns whether two table names that differ at most in case and qualification mean the same table.
-- Locks: none.
SELECT CAST(COALESCE(:schema, DATABASE()) AS BINARY) <=> CAST(COALESCE(:own_schema, DATABASE()) AS BINARY) AS same;
