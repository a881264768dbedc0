-- Purpose: lists the indexes of a table that a failed CREATE INDEX CONCURRENTLY left behind, with their keys.
-- Locks: none.
-- Why: consign builds plain indexes, and the order index, which has both an expression and a condition.
SELECT format('%I.%I', n.nspname, c.relname) AS name,
    (SELECT string_agg(COALESCE(a.attname::text, pg_get_expr(i.indexprs, i.indrelid)), ', ' ORDER BY part)
        FROM generate_series(0, i.indnatts - 1) AS part
        LEFT JOIN pg_attribute AS a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[part]) AS columns
FROM pg_index AS i
JOIN pg_class AS c ON c.oid = i.indexrelid
JOIN pg_namespace AS n ON n.oid = c.relnamespace
WHERE i.indrelid = to_regclass(:table)
    AND c.relkind = 'i'
    AND NOT (i.indisvalid OR i.indisunique)
    AND (i.indpred IS NULL) = (i.indexprs IS NULL);
