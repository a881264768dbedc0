-- Purpose: lists the generated columns of a table. PostgreSQL has no ON UPDATE.
-- Locks: none.
SELECT lower(a.attname) AS name,
    CASE a.attgenerated WHEN 'v' THEN 'virtual' ELSE 'stored' END AS extra,
    pg_get_expr(d.adbin, d.adrelid) AS expression
FROM pg_attribute AS a
JOIN pg_attrdef AS d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
WHERE a.attrelid = to_regclass(:table)
    AND a.attgenerated <> '';
