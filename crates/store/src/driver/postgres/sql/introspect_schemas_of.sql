-- Purpose: finds the tables of all schemas whose names are in the JSON array :names, without partitions.
-- Locks: none.
-- Guards: the functions return NULL for a table that was dropped meanwhile.
SELECT @text(n.nspname) AS table_schema,
    @text(c.relname) AS name,
    COALESCE(pg_table_is_visible(c.oid), FALSE) AS is_visible,
    n.nspname = ANY (current_schemas(FALSE)) AS is_on_path,
    COALESCE(has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT'), FALSE) AS is_readable
FROM pg_class AS c
JOIN pg_namespace AS n ON n.oid = c.relnamespace
WHERE c.relname = ANY (ARRAY(SELECT CAST(listed AS NAME) FROM json_array_elements_text(CAST(:names AS JSON)) AS listed))
    AND c.relkind IN ('r', 'p', 'v')
    AND NOT c.relispartition
ORDER BY 1, 2;
