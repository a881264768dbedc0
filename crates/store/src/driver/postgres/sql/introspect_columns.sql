-- Purpose: lists the columns of a table or view. A domain counts as its base type.
-- Why: pg_catalog is open to every role, while information_schema hides a table without privileges, so that a missing GRANT
--   would look like a missing table.
SELECT a.attname AS name,
    format_type(base.oid, own.modifier) AS declared,
    base.typname AS type,
    base.typtype = 'e' AS is_enum,
    own.modifier AS modifier,
    c.collname AS collation,
    NOT a.attnotnull AS nullable,
    a.attidentity <> '' OR COALESCE(pg_get_expr(d.adbin, d.adrelid) LIKE 'nextval(%', FALSE) AS numbered,
    pg_get_expr(d.adbin, d.adrelid) AS default_value
FROM pg_attribute AS a
JOIN pg_type AS t ON t.oid = a.atttypid
CROSS JOIN LATERAL (SELECT CASE WHEN t.typtype = 'd' THEN t.typtypmod ELSE a.atttypmod END AS modifier) AS own
JOIN pg_type AS base ON base.oid = COALESCE(NULLIF(t.typbasetype, 0), t.oid)
LEFT JOIN pg_collation AS c ON c.oid = a.attcollation
LEFT JOIN pg_attrdef AS d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
WHERE a.attrelid = to_regclass(:table)
    AND a.attnum > 0
    AND NOT a.attisdropped
ORDER BY a.attnum;
