-- Purpose: lists the tables and views of the session's database, for `consign init`.
-- Locks: none.
SELECT CAST(NULL AS CHAR) AS other_schema, CAST(TABLE_NAME AS CHAR) AS name
FROM information_schema.TABLES
WHERE TABLE_SCHEMA = DATABASE()
ORDER BY name;
