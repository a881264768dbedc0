-- Purpose: finds the tables in the JSON array :tables that are open to the role of an HTTP API, which is an error, or else to
--   everyone; see catalog_macros.sql.
-- Locks: none.
-- Why: to_regclass fails for a schema that this role may not use, and one such table must not hide the others.
WITH listed AS (
    SELECT CASE WHEN cardinality(parts) = 1 OR has_schema_privilege(to_regnamespace(quote_ident(parts[1])), 'USAGE')
        THEN to_regclass(quoted) END AS id
    FROM json_array_elements_text(CAST(:tables AS JSON)) AS quoted, parse_ident(quoted) AS parts
), exposed AS (
    SELECT reaches_api, MAX(name) AS example, string_agg(DISTINCT name, ', ' ORDER BY name) AS names,
        string_agg(DISTINCT grantee, ', ' ORDER BY grantee) AS grantees
    FROM (@open_grants) AS grants
    GROUP BY reaches_api
)
SELECT 'table-exposed' AS code, CASE WHEN reaches_api THEN 'error' ELSE 'warning' END AS severity,
    'grants to ' || grantees AS subject,
    format('%s can read or forge events and markers in tables such as %s',
        CASE WHEN reaches_api THEN 'the callers of an HTTP API' ELSE 'every user of the database' END, example) AS text,
    format('if your application writes events through these grants, first give it another way '
        || '(docs/guides/postgres.md#http-apis). Then run as the owner of the tables: REVOKE ALL ON %s FROM %s',
        names, grantees) AS fix
FROM exposed;
