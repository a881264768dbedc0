-- Purpose: lists the key columns of a table's valid B-tree and hash indexes. An expression has no column name.
-- Locks: none.
-- Why: a later column with its own direction, operator class or collation does not provide the column's normal order, so it
--   counts as an expression.
SELECT c.relname AS name,
    i.indisunique AS is_unique,
    i.indpred IS NOT NULL AS is_partial,
    CASE WHEN part = 0 OR i.indisunique OR (i.indoption[part] = 0 AND o.opcdefault AND i.indcollation[part] = a.attcollation)
        THEN a.attname END AS column_name
FROM pg_index AS i
JOIN pg_class AS c ON c.oid = i.indexrelid
JOIN pg_am AS am ON am.oid = c.relam AND am.amname IN ('btree', 'hash')
CROSS JOIN LATERAL generate_series(0, i.indnkeyatts - 1) AS part
JOIN pg_opclass AS o ON o.oid = i.indclass[part]
LEFT JOIN pg_attribute AS a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[part]
WHERE i.indrelid = to_regclass(:table)
    AND i.indisvalid
ORDER BY c.relname, part;
