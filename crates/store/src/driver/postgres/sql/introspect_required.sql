-- Purpose: lists the columns for which an INSERT must give a value.
-- Locks: none.
-- Why: a domain may have a default, and a BEFORE INSERT trigger for each row (the bits 1, 2 and 4) may fill any column.
SELECT CAST(a.attname AS TEXT) AS name
FROM pg_attribute AS a
JOIN pg_type AS t ON t.oid = a.atttypid
WHERE a.attrelid = to_regclass(:table)
    AND a.attnum > 0
    AND NOT a.attisdropped
    AND a.attnotnull
    AND NOT a.atthasdef
    AND a.attidentity = ''
    AND t.typdefault IS NULL
    AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = a.attrelid AND tgtype & 7 = 7);
