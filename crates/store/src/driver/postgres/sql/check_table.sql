-- Purpose: checks the storage and privileges of an outbox (with the flag `outbox`) or a marker table, and of consign's own
--   tables that its users write; see catalog_macros.sql. With the flag `source`, it checks only the storage of one table,
--   whose rows the relay deletes, or updates if it is `marked`.
-- Locks: none.
-- Why: a privilege that only some modes or commands need is a warning. An identity column needs no privilege on its sequence,
--   but a serial column does.
WITH @checked, used (id, subject, needed, optional) AS (
-- ? outbox: SELECT id, subject, 'SELECT UPDATE', 'DELETE' FROM target
-- ? source: SELECT id, subject, '', '' FROM target
-- ? !outbox !source: SELECT id, subject, 'SELECT INSERT', 'UPDATE DELETE' FROM target
    UNION ALL
    SELECT to_regclass(name), name, needed, optional FROM (VALUES
-- ? outbox: ('consign_attempt', 'SELECT INSERT', 'DELETE'),
-- ? outbox: ('consign_partition', '', 'SELECT INSERT UPDATE DELETE'),
-- ? outbox: ('consign_relay', '', 'SELECT INSERT UPDATE DELETE'),
-- ? outbox: ('consign_effect_doubt', '', 'SELECT INSERT UPDATE DELETE'),
-- ? outbox: ('consign_effect_result', '', 'SELECT INSERT UPDATE DELETE'),
-- ? !outbox: ('consign_conflict', 'SELECT INSERT UPDATE', 'DELETE'),
-- ? !outbox: ('consign_dead_delivery', 'SELECT INSERT UPDATE', 'DELETE'),
-- ? !outbox: ('consign_parked_delivery', 'SELECT INSERT UPDATE DELETE', ''),
-- ? !outbox: ('consign_progress', 'SELECT INSERT UPDATE', 'DELETE'),
        ('consign_pause', '', 'SELECT'),
        ('consign_trouble', 'SELECT INSERT UPDATE', 'DELETE')
    ) AS own (name, needed, optional)
    WHERE to_regclass(name) IS NOT NULL
-- ? source: AND FALSE
), stored AS (
    SELECT CAST(id AS OID) AS id, subject FROM used
    UNION
    SELECT relid, subject FROM used, pg_partition_tree(id)
), policy AS (
    @own_policies
)
SELECT 'table-unlogged' AS code, 'error' AS severity, subject,
    format('%s is unlogged, so it is empty after a crash or failover', CAST(id AS REGCLASS)) AS text,
    format('ALTER TABLE %s SET LOGGED', CAST(id AS REGCLASS)) AS fix
FROM stored JOIN pg_class AS c ON c.oid = id
WHERE c.relpersistence = 'u' AND c.relkind = 'r'
UNION ALL
SELECT 'table-index-invalid', 'warning', subject,
    format('the index %s is invalid, so no query uses it: its build failed or has not finished', c.relname),
    format('unless it is still being built: DROP INDEX %s%s',
        CASE c.relkind WHEN 'i' THEN 'CONCURRENTLY ' END, CAST(c.oid AS REGCLASS))
FROM stored JOIN pg_index AS i ON i.indrelid = id JOIN pg_class AS c ON c.oid = i.indexrelid
WHERE NOT i.indisvalid
UNION ALL
SELECT 'table-row-security', 'error', subject,
    'row security applies to this role, so consign may not see or change every row',
    CASE WHEN restricted THEN format('ALTER ROLE %I BYPASSRLS', current_user)
        ELSE format('CREATE POLICY %I ON %s TO %I USING (true)', 'all_for_' || current_user, id, current_user) END
FROM used, LATERAL (SELECT EXISTS (SELECT FROM policy WHERE polrelid = id AND NOT polpermissive
-- ? source !marked: AND polcmd IN ('*', 'r', 'd')
-- ? marked: AND polcmd IN ('*', 'r', 'w')
) AS restricted) AS own
WHERE row_security_active(id) AND (restricted
-- ? !source: OR NOT EXISTS (SELECT FROM policy WHERE polrelid = id AND shows_all AND polcmd = '*')
-- ? source: OR NOT EXISTS (SELECT FROM policy WHERE polrelid = id AND shows_all AND polcmd IN ('*', 'r'))
-- ? source !marked: OR NOT EXISTS (SELECT FROM policy WHERE polrelid = id AND shows_all AND polcmd IN ('*', 'd'))
-- ? marked: OR NOT EXISTS (SELECT FROM policy WHERE polrelid = id AND shows_all AND polcmd IN ('*', 'w'))
)
UNION ALL
SELECT 'table-rights', CASE WHEN bool_or(strpos(needed, name) > 0) THEN 'error' ELSE 'warning' END, subject,
    format('the role lacks the privileges %s, which %s', string_agg(name, ', '),
        CASE WHEN bool_or(strpos(needed, name) > 0) THEN 'consign needs' ELSE 'some modes and commands need' END),
    format('GRANT %s ON %s TO %I', string_agg(name, ', '), id, current_user)
FROM used, unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) AS name
WHERE strpos(needed || optional, name) > 0
    AND NOT CASE name WHEN 'DELETE' THEN has_table_privilege(id, name) ELSE has_any_column_privilege(id, name) END
GROUP BY id, subject
UNION ALL
SELECT 'table-rights', 'error', subject,
    format('the role cannot use the sequence %s, so it cannot insert rows', s.relname),
    format('GRANT USAGE ON SEQUENCE %s TO %I', CAST(s.oid AS REGCLASS), current_user)
FROM used
JOIN pg_attrdef AS a ON a.adrelid = id
JOIN pg_depend AS d ON d.classid = CAST('pg_attrdef' AS REGCLASS) AND d.objid = a.oid
JOIN pg_class AS s ON d.refclassid = CAST('pg_class' AS REGCLASS) AND s.oid = d.refobjid
WHERE strpos(needed, 'INSERT') > 0 AND CASE s.relkind WHEN 'S' THEN NOT has_sequence_privilege(s.oid, 'USAGE, UPDATE') END;
