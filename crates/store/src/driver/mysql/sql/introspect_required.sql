-- Purpose: lists the columns for which an INSERT must give a value.
-- Locks: none.
-- Why: an ENUM defaults to its first value, and a BEFORE INSERT trigger may fill any column.
SELECT CAST(COLUMN_NAME AS CHAR) AS name
FROM information_schema.COLUMNS
WHERE TABLE_SCHEMA = COALESCE(:schema, DATABASE())
    AND TABLE_NAME = :name
    AND IS_NULLABLE = 'NO'
    AND COLUMN_DEFAULT IS NULL
    AND DATA_TYPE <> 'enum'
    AND LOWER(EXTRA) NOT LIKE '%auto_increment%'
    AND LOWER(EXTRA) NOT LIKE '%generated%'
    AND NOT EXISTS (
        SELECT 1 FROM information_schema.TRIGGERS
        WHERE EVENT_OBJECT_SCHEMA = COALESCE(:schema, DATABASE()) AND EVENT_OBJECT_TABLE = :name
            AND EVENT_MANIPULATION = 'INSERT' AND ACTION_TIMING = 'BEFORE'
    );
