-- Purpose: returns the time zone and the schemas that other clients of this role have, and this session lacks.
-- Locks: none.
WITH @zones
SELECT CASE WHEN differs THEN usual END AS time_zone,
    (SELECT string_agg(DISTINCT CAST(n.nspname AS TEXT), ',')
        FROM pg_extension AS e JOIN pg_namespace AS n ON n.oid = e.extnamespace
        WHERE n.nspname <> ALL (current_schemas(TRUE))
            AND EXISTS (SELECT FROM pg_operator WHERE oprnamespace = n.oid)) AS extension_schemas
FROM zone, year;
