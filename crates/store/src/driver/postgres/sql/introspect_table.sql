-- Purpose: finds a table or view by its quoted name.
-- Locks: none.
SELECT c.relkind IN ('v', 'm') AS is_view,
    c.relname AS name,
    NULLIF(n.nspname, current_schema()) AS other_schema
FROM pg_class AS c
JOIN pg_namespace AS n ON n.oid = c.relnamespace
WHERE c.oid = to_regclass(:table);
