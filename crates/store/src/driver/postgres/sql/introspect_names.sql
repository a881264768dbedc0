-- Purpose: lists the tables and views of all schemas, without partitions, for `consign init`.
-- Locks: none.
SELECT CASE WHEN NOT pg_table_is_visible(c.oid) THEN @text(n.nspname) END AS other_schema, @text(c.relname) AS name
FROM pg_class AS c
JOIN pg_namespace AS n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p', 'v')
    AND NOT c.relispartition
    AND n.nspname !~ '^(pg_|information_schema$)'
ORDER BY 1, 2;
