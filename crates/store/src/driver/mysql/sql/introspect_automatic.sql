-- Purpose: lists the columns of a table that the server sets itself: ON UPDATE and generated columns.
-- Locks: none.
SELECT CAST(LOWER(COLUMN_NAME) AS CHAR) AS name,
    CAST(LOWER(EXTRA) AS CHAR) AS extra,
    CAST(COALESCE(GENERATION_EXPRESSION, '') AS CHAR) AS expression
FROM information_schema.COLUMNS
WHERE TABLE_SCHEMA = COALESCE(:schema, DATABASE())
    AND TABLE_NAME = :name
    AND EXTRA <> '';
