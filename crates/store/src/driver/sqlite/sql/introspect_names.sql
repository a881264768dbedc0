-- Purpose: lists the tables and views of the file, for `consign init`.
-- Locks: none.
SELECT NULL AS other_schema, "name"
FROM pragma_table_list
WHERE "schema" = 'main'
ORDER BY "name";
