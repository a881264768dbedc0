-- Purpose: reports a sequence that numbers :column out of order; see catalog_macros.sql.
-- Locks: none.
-- Why: a column's default may use a sequence that the column does not own, which pg_get_serial_sequence does not find.
SELECT 'outbox-order-sequence' AS code, 'warning' AS severity, @text(:subject) AS subject,
    format('the column''s sequence has CACHE %s, so each session numbers its rows from a range of its own, and events '
        'from different sessions can be published out of order', seqcache) AS text,
    format('ALTER SEQUENCE %s CACHE 1', CAST(seqrelid AS REGCLASS)) AS fix
FROM pg_sequence
WHERE seqcache > 1
    AND (seqrelid = to_regclass(pg_get_serial_sequence(@text(:table), @text(:column))) OR seqrelid IN (
        SELECT refobjid
        FROM pg_attribute AS a
        JOIN pg_attrdef AS d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
        JOIN pg_depend ON classid = d.tableoid AND objid = d.oid AND refclassid = to_regclass('pg_class')
        WHERE a.attrelid = to_regclass(:table) AND a.attname = @text(:column)));
