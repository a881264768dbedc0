-- Purpose: the indexes of one table, their columns in order, and how many characters of each they cover; 0 is all of them.
-- Locks: none.
-- Why: an expression has no column's name; without a place of its own the index would seem to be on the other columns alone.
SELECT CAST(INDEX_NAME AS CHAR),
    CAST(GROUP_CONCAT(COALESCE(COLUMN_NAME, '') ORDER BY SEQ_IN_INDEX SEPARATOR ',') AS CHAR),
    CAST(MAX(NON_UNIQUE) AS CHAR),
    CAST(GROUP_CONCAT(COALESCE(SUB_PART, 0) ORDER BY SEQ_IN_INDEX SEPARATOR ',') AS CHAR),
    CAST(MAX(INDEX_TYPE) AS CHAR)
FROM information_schema.STATISTICS
WHERE TABLE_SCHEMA = COALESCE(?, DATABASE())
    AND TABLE_NAME = ?
GROUP BY INDEX_NAME;
