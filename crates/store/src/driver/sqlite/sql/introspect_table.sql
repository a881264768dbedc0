-- Purpose: returns whether a table exists, and its kind.
-- Locks: none.
SELECT "type"
FROM pragma_table_list
WHERE "schema" = COALESCE(?, 'main') COLLATE NOCASE
    AND "name" = ? COLLATE NOCASE;
