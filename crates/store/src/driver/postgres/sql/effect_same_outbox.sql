-- Purpose: returns whether two table names that differ at most in case and qualification mean the same table.
-- Locks: none.
SELECT COALESCE(to_regclass(:table) = to_regclass(:own_table), FALSE) AS same;
