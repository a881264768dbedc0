-- Purpose: lists the indexes of a table, with their columns and prefix lengths (0 means the whole column).
-- Locks: none.
-- Why: an expression has no column name, so it gets an empty entry; otherwise the index would appear to lack it.
SELECT CAST(INDEX_NAME AS CHAR),
    CAST(GROUP_CONCAT(COALESCE(COLUMN_NAME, '') ORDER BY SEQ_IN_INDEX SEPARATOR ',') AS CHAR),
    CAST(MAX(NON_UNIQUE) AS CHAR),
    CAST(GROUP_CONCAT(COALESCE(SUB_PART, 0) ORDER BY SEQ_IN_INDEX SEPARATOR ',') AS CHAR),
    CAST(MAX(INDEX_TYPE) AS CHAR)
FROM information_schema.STATISTICS
WHERE TABLE_SCHEMA = COALESCE(?, DATABASE())
    AND TABLE_NAME = ?
GROUP BY INDEX_NAME;
