-- Purpose: the parts that queries of PostgreSQL's catalog share.
-- Why: pg_catalog is open to every role, while information_schema hides a table without privileges, so that a missing GRANT
--   would look like a missing table.

-- The columns of the table :table. A domain counts as its base type. Each type is looked up by its id: a join after the
-- recursion would scan all types of the database for each column.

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
    WITH RECURSIVE chain AS (
        SELECT t.oid, t.typname, t.typtype, t.typbasetype, t.typtypmod, a.atttypmod AS modifier, t.typnotnull AS required
        FROM pg_type AS t
        WHERE t.oid = a.atttypid
        UNION ALL
        SELECT t.oid, t.typname, t.typtype, t.typbasetype, t.typtypmod, chain.typtypmod, chain.required OR t.typnotnull
        FROM chain JOIN pg_type AS t ON t.oid = chain.typbasetype
        WHERE chain.typtype = 'd'
    )
    SELECT oid, typname, typtype, modifier, required
    FROM chain
    WHERE typtype <> 'd'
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

-- Defines `configured` (the settings of this database and role), `zone` (the time zone of this session, and the usual one of
-- other clients) and `year` (whether the two differ, and whether this session's has summer time). The driver sets the time
-- zone when it connects, which hides the server's default. Unless the database or role has its own, log_timezone stands in
-- for it, because initdb gives both the same value.

-- @define zones
configured AS (
    SELECT DISTINCT ON (name) name, substr(setting, length(name) + 2) AS value
    FROM pg_db_role_setting AS s, unnest(s.setconfig) AS setting, lower(split_part(setting, '=', 1)) AS name
    WHERE s.setrole IN (0, (SELECT oid FROM pg_roles WHERE rolname = session_user))
        AND s.setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
    ORDER BY name, s.setrole DESC, s.setdatabase DESC
), zone AS (
    SELECT current_setting('TimeZone') AS own,
        COALESCE((SELECT value FROM configured WHERE name = 'timezone'), current_setting('log_timezone')) AS usual
), year AS (
    SELECT bool_or(day AT TIME ZONE own <> day AT TIME ZONE usual) AS differs,
        COUNT(DISTINCT EXTRACT(TIMEZONE FROM day)) > 1 AS shifts
    FROM zone, generate_series(@now, @now + INTERVAL '1 year', INTERVAL '1 month') AS day
)

-- The row security policies that apply to this role.

-- @define own_policies
SELECT polrelid, polpermissive, polcmd, pg_get_expr(polqual, polrelid) = 'true' AS shows_all,
    pg_get_expr(polqual, polrelid) ~ '^false$|current_setting' AS may_show_none
FROM pg_policy
WHERE EXISTS (SELECT FROM unnest(polroles) AS role WHERE CASE role WHEN 0 THEN TRUE ELSE pg_has_role(role, 'USAGE') END)

-- The grants on the relations in `listed` that let everyone or the role of an HTTP API use them. Supabase, Neon and PostgREST
-- run their callers' requests under these roles. `reaches_api` is false for a grant to PUBLIC that no such role can use.
-- Row security leaves the decision to the table's policies, unless those for the role and the privilege admit every row.
-- A policy without WITH CHECK applies USING to new rows too (PostgreSQL manual, CREATE POLICY).

-- @define open_grants
SELECT DISTINCT quote_ident(n.nspname) || '.' || quote_ident(c.relname) AS name,
    CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(acl.grantee)) END AS grantee,
    api.oid IS NOT NULL AS reaches_api
FROM pg_class AS c
JOIN pg_namespace AS n ON n.oid = c.relnamespace
CROSS JOIN LATERAL (SELECT c.relacl UNION ALL SELECT attacl FROM pg_attribute WHERE attrelid = c.oid) AS lists
CROSS JOIN LATERAL aclexplode(lists.relacl) AS acl
LEFT JOIN pg_roles AS api ON api.rolname IN ('anon', 'anonymous', 'authenticated', 'web_anon')
    AND api.rolname <> current_user AND NOT api.rolsuper AND has_schema_privilege(api.oid, n.oid, 'USAGE')
    AND CASE acl.grantee WHEN 0 THEN TRUE ELSE pg_has_role(api.oid, acl.grantee, 'USAGE') END
WHERE c.oid IN (SELECT id FROM listed) AND acl.grantee <> c.relowner
    AND acl.privilege_type IN ('SELECT', 'INSERT', 'UPDATE', 'DELETE', 'USAGE')
    AND (api.oid IS NOT NULL OR acl.grantee = 0 AND has_schema_privilege('public', n.oid, 'USAGE'))
    AND (NOT c.relrowsecurity OR api.rolbypassrls OR (
        SELECT bool_or(polpermissive AND admits_all) AND bool_and(polpermissive OR admits_all)
        FROM pg_policy, pg_get_expr(polqual, polrelid) AS old_rows,
            pg_get_expr(COALESCE(polwithcheck, polqual), polrelid) AS new_rows,
            LATERAL (SELECT (acl.privilege_type <> 'INSERT' AND old_rows = 'true'
                OR acl.privilege_type IN ('INSERT', 'UPDATE') AND new_rows = 'true') IS TRUE AS admits_all) AS policy
        WHERE polrelid = c.oid
            AND CAST(polcmd AS TEXT) IN ('*',
                CASE acl.privilege_type WHEN 'SELECT' THEN 'r' WHEN 'INSERT' THEN 'a' WHEN 'UPDATE' THEN 'w' ELSE 'd' END)
            AND EXISTS (SELECT FROM unnest(polroles) AS role
                WHERE CASE role WHEN 0 THEN TRUE ELSE pg_has_role(api.oid, role, 'USAGE') END)))
