-- Purpose: checks the tables and settings that a consumer's statement :sql depends on; see catalog_macros.sql.
-- Locks: none. The caller has planned the statement in this transaction, so its locks name the tables that it uses.
-- Why: row security counts only for tables that the statement names, because a view reads its tables as its owner. A policy
--   that hides some rows is reported only if the consumer would not notice, or if it needs a setting that no statement makes.
--   Planning does not check the sequence of a default, which an INSERT needs unless it names the column.
WITH @zones, used AS (
    SELECT CAST(c.oid AS REGCLASS) AS id, c.relpersistence = 'u' AND c.relkind = 'r' AS is_unlogged,
        bool_or(l.mode = 'RowExclusiveLock') AS is_written,
        strpos(lower(:sql), lower(c.relname)) > 0 AND row_security_active(c.oid) AS is_secured
    FROM pg_locks AS l JOIN pg_class AS c ON c.oid = l.relation
    WHERE l.pid = pg_backend_pid() AND c.oid >= 16384 AND c.relkind IN ('r', 'p')
    GROUP BY c.oid, c.relname, c.relpersistence, c.relkind
), col AS (
    SELECT used.id, is_written, a.attname AS name, t.typname AS type, t.oid AS type_oid, t.typnamespace AS type_schema
    FROM used JOIN pg_attribute AS a ON a.attrelid = used.id AND a.attnum > 0 AND NOT a.attisdropped
    JOIN pg_type AS declared ON declared.oid = a.atttypid
    JOIN pg_type AS t ON t.oid = COALESCE(NULLIF(declared.typbasetype, 0), declared.oid)
    WHERE a.atthasdef OR strpos(lower(:sql), lower(a.attname)) > 0
), policy AS (
    @own_policies
)
SELECT 'table-unlogged' AS code, 'error' AS severity, CAST(:subject AS TEXT) AS subject,
    format('%s is unlogged, so a crash or failover empties it, and the markers then skip the lost changes', id) AS text,
    format('ALTER TABLE %s SET LOGGED', id) AS fix
FROM used
WHERE is_unlogged AND is_written
UNION ALL
SELECT 'table-row-security', CASE WHEN has_policy THEN 'warning' ELSE 'error' END, :subject,
    format(CASE WHEN has_policy THEN 'row security may hide rows of %s from this role'
        ELSE 'row security hides every row of %s from this role' END, id),
    format('CREATE POLICY %I ON %s TO %I USING (true)', 'all_for_' || current_user, id, current_user)
FROM used, LATERAL (
    SELECT COUNT(*) > 0 AS has_policy, COUNT(*) FILTER (WHERE NOT shows_all) > 0
        AND COUNT(*) FILTER (WHERE shows_all AND polcmd = '*') = 0 AS hides_some,
        bool_and(may_show_none) AS may_hide_all
    FROM policy WHERE polrelid = id AND polpermissive
) AS own
WHERE is_secured AND (NOT has_policy OR hides_some AND NOT :makes_settings AND (:accepts_no_row OR may_hide_all))
UNION ALL
SELECT 'table-rights', 'error', :subject,
    format('the role cannot use the sequence %s, so it cannot insert rows into %s', s.relname, id),
    format('GRANT USAGE ON SEQUENCE %s TO %I', CAST(s.oid AS REGCLASS), current_user)
FROM used
JOIN pg_attrdef AS d ON d.adrelid = id
JOIN pg_attribute AS a ON a.attrelid = id AND a.attnum = d.adnum
JOIN pg_depend AS uses ON uses.classid = CAST('pg_attrdef' AS REGCLASS) AND uses.objid = d.oid
JOIN pg_class AS s ON uses.refclassid = CAST('pg_class' AS REGCLASS) AND s.oid = uses.refobjid
WHERE is_written AND :sql ~* '\minsert\M' AND quote_ident(a.attname) <> ALL (regexp_split_to_array(lower(:sql), '[\s,()]+'))
    AND CASE s.relkind WHEN 'S' THEN NOT has_sequence_privilege(s.oid, 'USAGE, UPDATE') END
UNION ALL
SELECT 'session-time-zone', 'warning', :subject,
    format('the statement runs in the time zone %s, but other clients probably use %s, so its dates and times may differ', own, usual),
    format('set time_zone = "%s" in [store], or time_zone = "%s" to keep today''s results', usual, own)
FROM zone, year
WHERE differs AND NOT :zone_is_set AND (:parses_dates
    OR EXISTS (SELECT FROM col WHERE type IN ('timestamp', 'date', 'time', 'timetz'))
    OR :sql ~* '\m(date|time|timestamp|date_trunc|date_part|extract|to_char|to_timestamp|current_date|localtime(stamp)*)\M')
UNION ALL
SELECT 'session-date-style', 'warning', :subject,
    format('the statement reads 01/02/2026 as 2 January, but other clients have DateStyle %s', value),
    'parse the text with to_date or to_timestamp and a format, or bind it with type = "timestamp"'
FROM configured
WHERE name = 'datestyle' AND value ~* 'dmy|ymd|euro|german' AND :parses_dates
UNION ALL
SELECT DISTINCT 'session-search-path', 'warning', :subject,
    format('%s.%I has the type %s, whose operators are in a schema outside the search path, so it is compared as plain text or not at all',
        id, name, type),
    format('set schema = "%s,%s" in [store]', array_to_string(current_schemas(FALSE), ','), n.nspname)
FROM col JOIN pg_operator AS o ON o.oprleft = type_oid AND o.oprnamespace = type_schema
JOIN pg_namespace AS n ON n.oid = type_schema
WHERE n.nspname <> ALL (current_schemas(TRUE));
