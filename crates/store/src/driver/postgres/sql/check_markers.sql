-- Purpose: checks the keys and comparison columns of a marker table; see catalog_macros.sql.
-- Locks: none.
-- Why: ON CONFLICT needs a complete unique index on exactly its columns, and fails if any such index is deferrable. Another
--   unique key is harmless if it contains both columns, or a column that the database fills, such as a generated id.
WITH @checked, wanted AS (
    SELECT array_agg(number) AS numbers, string_agg(quote_ident(name), ', ' ORDER BY standard DESC) AS list
    FROM col WHERE standard IN ('consumer_name', 'business_key')
    HAVING COUNT(*) = 2
), key AS (
    SELECT c.relname AS name, i.indimmediate AS immediate, parts @> numbers AS covers,
        parts @> numbers AND parts <@ numbers AND i.indpred IS NULL AND i.indisvalid AS exact,
        EXISTS (SELECT FROM col WHERE number = ANY (parts) AND standard IS NULL
            AND (numbered OR default_value LIKE '%()')) AS generated,
        COALESCE(
            (SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', quoted, conname)
                FROM pg_constraint WHERE conindid = c.oid AND contype IN ('p', 'u')),
            format('DROP INDEX %s', CAST(c.oid AS REGCLASS))) AS removal
    FROM target, wanted, pg_index AS i JOIN pg_class AS c ON c.oid = i.indexrelid,
        LATERAL (SELECT ARRAY(SELECT i.indkey[part] FROM generate_series(0, i.indnkeyatts - 1) AS part) AS parts) AS own
    WHERE i.indrelid = target.id AND i.indisunique
)
SELECT 'marker-key' AS code, severity, subject, text, fix
FROM target, wanted, LATERAL (
    SELECT 'fine' AS severity, 'consumer_name and business_key are unique together' AS text, '' AS fix
    WHERE (SELECT bool_and(immediate) FROM key WHERE exact)
    UNION ALL
    SELECT 'error', 'the table has no unique key on exactly consumer_name and business_key, so no message can be applied',
        format('ALTER TABLE %s ADD UNIQUE (%s)', quoted, list)
    WHERE NOT EXISTS (SELECT FROM key WHERE exact) AND (SELECT relkind <> 'v' FROM pg_class WHERE oid = target.id)
    UNION ALL
    SELECT 'error', format('the unique key %s is deferrable, so no message can be applied', name),
        format('%s, ADD UNIQUE (%s)', removal, list)
    FROM key WHERE exact AND NOT immediate
    UNION ALL
    SELECT 'error', format('the extra unique key %s can reject messages that have a new business key', name), removal
    FROM key WHERE NOT (covers OR generated)
) AS checks
UNION ALL
SELECT 'marker-comparison-float', 'warning', subject,
    format('the column''s type is %s, so values that are close to each other may compare equal', declared),
    'if consumers compare this column: ' || retype || 'NUMERIC'
FROM col WHERE standard IS NULL AND type IN ('float4', 'float8');
