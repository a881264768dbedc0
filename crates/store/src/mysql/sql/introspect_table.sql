-- Purpose: whether a table exists, how it is stored, and the server's own spelling of its name.
-- Locks: none.
SELECT CAST(ENGINE AS CHAR) AS engine,
    CAST(ROW_FORMAT AS CHAR) AS row_format,
    CAST(NULLIF(TABLE_SCHEMA, DATABASE()) AS CHAR) AS other_schema,
    CAST(TABLE_NAME AS CHAR) AS name
FROM information_schema.TABLES
WHERE TABLE_SCHEMA = COALESCE(?, DATABASE())
    AND TABLE_NAME = ?;
