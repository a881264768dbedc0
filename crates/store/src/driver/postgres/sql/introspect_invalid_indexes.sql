-- Purpose: lists the plain indexes of a table that a failed CREATE INDEX CONCURRENTLY left behind, with their quoted columns.
-- Locks: none.
SELECT format('%I.%I', n.nspname, c.relname) AS name,
    (SELECT string_agg('"' || a.attname || '"', ', ' ORDER BY part)
        FROM generate_series(0, i.indnatts - 1) AS part
        JOIN pg_attribute AS a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[part]) AS columns
FROM pg_index AS i
JOIN pg_class AS c ON c.oid = i.indexrelid
JOIN pg_namespace AS n ON n.oid = c.relnamespace
WHERE i.indrelid = to_regclass(:table)
    AND c.relkind = 'i'
    AND NOT (i.indisvalid OR i.indisunique)
    AND i.indpred IS NULL
    AND i.indexprs IS NULL;
