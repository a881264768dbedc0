-- Purpose: finds consign's tables, and those in the JSON array :tables, that are open to everyone or to the role of an HTTP
--   API; see catalog_macros.sql.
-- Locks: none.
-- Why: Supabase, Neon and PostgREST serve tables under these roles, and default privileges may grant each new table to them.
WITH exposed AS (
    SELECT DISTINCT COALESCE(CAST(r.rolname AS TEXT), 'public') AS grantee, CAST(CAST(c.oid AS REGCLASS) AS TEXT) AS name
    FROM pg_class AS c, aclexplode(c.relacl) AS acl
    LEFT JOIN pg_roles AS r ON r.oid = acl.grantee
    WHERE c.relkind IN ('r', 'p') AND NOT c.relrowsecurity
        AND (starts_with(c.relname, 'consign_') AND pg_table_is_visible(c.oid)
            OR c.oid IN (SELECT to_regclass(listed) FROM json_array_elements_text(CAST(:tables AS JSON)) AS listed))
        AND (acl.grantee = 0 OR r.rolname IN ('anon', 'anonymous', 'authenticated', 'web_anon'))
        AND acl.privilege_type IN ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
        AND has_schema_privilege(COALESCE(r.rolname, 'public'), c.relnamespace, 'USAGE')
)
SELECT 'table-exposed' AS code, 'warning' AS severity, 'role ' || grantee AS subject,
    format('this role, which %s, has access to %s of the tables, such as %s, so it can read or forge events and markers',
        CASE grantee WHEN 'public' THEN 'includes every user' ELSE 'an HTTP API usually gives to its callers' END,
        COUNT(*), MAX(name)) AS text,
    format('keep the tables in a schema that no API serves, with `schema` in [store], or: REVOKE ALL ON %s FROM %I',
        string_agg(name, ', ' ORDER BY name), grantee) AS fix
FROM exposed
GROUP BY grantee;
