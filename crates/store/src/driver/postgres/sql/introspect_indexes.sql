-- Purpose: lists the key columns of a table's valid indexes. An expression has no column name.
SELECT c.relname AS name,
    i.indisunique AS is_unique,
    pg_get_expr(i.indpred, i.indrelid) AS predicate,
    a.attname AS column_name
FROM pg_index AS i
JOIN pg_class AS c ON c.oid = i.indexrelid
CROSS JOIN LATERAL generate_series(0, i.indnkeyatts - 1) AS part
LEFT JOIN pg_attribute AS a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[part]
WHERE i.indrelid = to_regclass(:table)
    AND i.indisvalid
ORDER BY c.relname, part;
