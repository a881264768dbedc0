-- Purpose: lists a table's UPDATE triggers.
-- Locks: none.
-- Why: SQLite stores only a trigger's text, in which the event appears before the word BEGIN.
SELECT "name" AS name,
    substr("sql", instr(upper("sql"), 'BEGIN')) AS body
FROM sqlite_schema
WHERE "type" = 'trigger'
    AND COALESCE(:schema, 'main') = 'main'
    AND "tbl_name" = :name COLLATE NOCASE
    AND ' ' || upper(substr("sql", 1, instr(upper("sql"), 'BEGIN'))) GLOB '*[^A-Z0-9_]UPDATE[^A-Z0-9_]*';
