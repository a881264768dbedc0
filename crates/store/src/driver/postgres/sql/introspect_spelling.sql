-- Purpose: finds a table whose name differs only in case from that of a missing table.
-- Locks: none.
-- Guards: the exact name is left out, because another process may have created that table since it was found missing.
SELECT CASE WHEN @text(:schema) IS NOT NULL THEN n.nspname || '.' ELSE '' END || c.relname AS name
FROM pg_class AS c
JOIN pg_namespace AS n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p', 'v')
    AND lower(c.relname) = lower(@text(:name))
    AND COALESCE(lower(n.nspname) = lower(@text(:schema)), pg_table_is_visible(c.oid))
    AND NOT (c.relname = @text(:name) AND COALESCE(n.nspname = @text(:schema), TRUE))
LIMIT 1;
