-- Purpose: returns what the server calls itself, and how many connections it admits from roles that are no superusers.
-- Locks: none.
SELECT version() || CASE WHEN EXISTS (SELECT FROM pg_catalog.pg_extension WHERE extname = 'citus') THEN ' Citus' ELSE '' END
        AS product,
    CAST(current_setting('max_connections') AS BIGINT)
        - COALESCE(CAST(current_setting('superuser_reserved_connections', TRUE) AS BIGINT), 0) AS connections_max;
