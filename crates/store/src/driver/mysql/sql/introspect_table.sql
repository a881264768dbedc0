-- Purpose: returns a table's engine, row format and exact name, or no row if the table does not exist.
-- Locks: none.
SELECT CAST(ENGINE AS CHAR) AS engine,
    CAST(ROW_FORMAT AS CHAR) AS row_format,
    CAST(NULLIF(TABLE_SCHEMA, DATABASE()) AS CHAR) AS other_schema,
    CAST(TABLE_NAME AS CHAR) AS name
FROM information_schema.TABLES
WHERE TABLE_SCHEMA = COALESCE(:schema, DATABASE())
    AND TABLE_NAME = :name;
