-- Purpose: the parts that queries of PostgreSQL's catalog share.
-- Why: pg_catalog is open to every role, while information_schema hides a table without privileges, so that a missing GRANT
--   would look like a missing table.

-- The columns of the table :table. A domain counts as its base type.

-- @define table_columns
SELECT a.attnum AS number,
    CAST(a.attname AS TEXT) AS name,
    format_type(base.oid, base.modifier) AS declared,
    base.oid AS type_oid,
    CAST(base.typname AS TEXT) AS type,
    base.typtype = 'e' AS is_enum,
    base.modifier AS modifier,
    c.collname || CASE WHEN c.collisdeterministic THEN '' ELSE ' (nondeterministic)' END AS collation_name,
    NOT (a.attnotnull OR base.required) AS nullable,
    a.attidentity <> '' OR COALESCE(pg_get_expr(d.adbin, d.adrelid) LIKE 'nextval(%', FALSE) AS numbered,
    pg_get_expr(d.adbin, d.adrelid) AS default_value
FROM pg_attribute AS a
CROSS JOIN LATERAL (
    WITH RECURSIVE chain (type, modifier, required) AS (
        SELECT a.atttypid, a.atttypmod, FALSE
        UNION ALL
        SELECT t.typbasetype, t.typtypmod, required OR t.typnotnull
        FROM chain JOIN pg_type AS t ON t.oid = chain.type AND t.typtype = 'd'
    )
    SELECT t.oid, t.typname, t.typtype, modifier, required
    FROM chain JOIN pg_type AS t ON t.oid = chain.type AND t.typtype <> 'd'
) AS base
LEFT JOIN pg_collation AS c ON c.oid = a.attcollation
LEFT JOIN pg_attrdef AS d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
WHERE a.attrelid = to_regclass(:table)
    AND a.attnum > 0
    AND NOT a.attisdropped

-- Each check_*.sql file returns one row per finding: its code, severity, subject, text and fix. The checks of a table begin
-- with @checked, which defines `target` (the table) and `col` (its columns, with their standard names from the JSON :names).

-- @define checked
target AS (
    SELECT to_regclass(:table) AS id, CAST(:table AS TEXT) AS quoted, CAST(:subject AS TEXT) AS subject
), col AS (
    SELECT own.*, mapped.key AS standard, target.subject || '.' || own.name AS subject,
        format('ALTER TABLE %s ALTER %I TYPE ', target.quoted, own.name) AS retype
    FROM (@table_columns) AS own
    CROSS JOIN target
    LEFT JOIN json_each_text(CAST(:names AS JSON)) AS mapped ON mapped.value = own.name
)
