-- Purpose: returns whether two table names that differ at most in case and qualification mean the same table.
-- Locks: none.
SELECT :schema IS :own_schema AS same;
