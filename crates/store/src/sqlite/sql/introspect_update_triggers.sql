-- Purpose: the UPDATE triggers of one table.
-- Locks: none.
-- Why: SQLite keeps only the text of a trigger. Its event stands before the word BEGIN.
SELECT "name" AS name,
    substr("sql", instr(upper("sql"), 'BEGIN')) AS body
FROM sqlite_schema
WHERE "type" = 'trigger'
    AND COALESCE(?, 'main') = 'main'
    AND "tbl_name" = ? COLLATE NOCASE
    AND ' ' || upper(substr("sql", 1, instr(upper("sql"), 'BEGIN'))) GLOB '*[^A-Z0-9_]UPDATE[^A-Z0-9_]*';
