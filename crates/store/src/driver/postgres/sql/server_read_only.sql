-- Purpose: returns whether the database rejects the writes of all roles, as a standby or a fenced primary does.
-- Locks: none.
-- Why: the setting of one role or session says nothing about the relay's. The database's own setting is read from the
--   catalog, because a role's setting hides it in pg_settings, and an open session keeps it after a RESET.
SELECT CAST(CASE WHEN pg_is_in_recovery() OR s.setting = 'on' AND (
    s.source IN ('configuration file', 'command line', 'global')
    OR EXISTS (
        SELECT FROM pg_catalog.pg_db_role_setting AS r
        JOIN pg_catalog.pg_database AS d ON d.oid = r.setdatabase
        CROSS JOIN unnest(r.setconfig) AS entry
        WHERE d.datname = current_database() AND r.setrole = 0 AND entry ~* '^default_transaction_read_only=(on|t|y|1)'
    )
) THEN 1 ELSE 0 END AS BIGINT) AS is_read_only
FROM pg_catalog.pg_settings AS s
WHERE s.name = 'default_transaction_read_only';
