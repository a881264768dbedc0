-- Purpose: the checks of the server and of consign's role; see catalog_macros.sql.
-- Locks: none.
-- Why: a snapshot's holder is named by its process id or slot, never by its query, which may contain payloads. Other roles'
--   start times are hidden without pg_read_all_stats, but the age in transactions is not.
WITH me AS (
    SELECT format('ALTER ROLE %I IN DATABASE %I SET ', session_user, current_database()) AS set_own,
        CAST(current_setting('server_version_num') AS INT) AS version
), holder (xmin, since, name, fix) AS (
    SELECT COALESCE(backend_xmin, backend_xid), xact_start, 'the session with pid ' || pid,
        format('end its transaction, or run SELECT pg_terminate_backend(%s)', pid)
    FROM pg_stat_activity
    WHERE (datname = current_database() OR datid IS NULL) AND usesysid IS NOT NULL AND pid <> pg_backend_pid()
    UNION ALL
    SELECT s.xmin, NULL, 'the replication slot ' || slot_name,
        format('let its replica catch up, or run SELECT pg_drop_replication_slot(%L)', slot_name)
    FROM pg_replication_slots AS s
    UNION ALL
    SELECT transaction, prepared, 'the prepared transaction ' || transaction,
        'find it in pg_prepared_xacts, and commit it or roll it back'
    FROM pg_prepared_xacts
    WHERE database = current_database()
)
SELECT code, severity, subject, text, fix
FROM me, LATERAL (VALUES
    (version >= 140000, 'server-version', 'fine', 'server', 'PostgreSQL ' || current_setting('server_version'), ''),
    (version < 140000, 'server-version', 'error', 'server',
        format('PostgreSQL %s is not supported', current_setting('server_version')),
        'upgrade to PostgreSQL 14 or later'),
    (current_setting('fsync') = 'off', 'server-durability', 'warning', 'server',
        'fsync is off, so a power failure can lose committed transactions and corrupt the database',
        'unless this server is only for tests, set fsync = on in postgresql.conf'),
    (current_setting('full_page_writes') = 'off', 'server-durability', 'warning', 'server',
        'full_page_writes is off, so a power failure can corrupt the database',
        'unless the storage writes pages atomically, as ZFS does, set full_page_writes = on in postgresql.conf'),
    (current_setting('synchronous_commit') = 'off', 'server-durability', 'error', 'session',
        'synchronous_commit is off, so a crash can lose the changes of messages that consumers have already acknowledged',
        set_own || 'synchronous_commit = on'),
    (EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query_start < @now - INTERVAL '10 seconds'),
        'server-standby', 'error', 'server', 'commits have been waiting for a synchronous standby for more than 10 s',
        'start the standby, or remove it from synchronous_standby_names'),
    (current_setting('in_hot_standby', TRUE) = 'on', 'server-read-only', 'error', 'server',
        'the server is a standby', 'connect to the primary'),
    (current_setting('default_transaction_read_only') = 'on', 'server-read-only', 'error', 'session',
        'default_transaction_read_only is on, so every write fails',
        'connect to the primary. If this server is the primary: ' || set_own || 'default_transaction_read_only = off'),
    (current_setting('server_encoding') <> 'UTF8', 'server-encoding', 'warning', 'server',
        format('the database has the encoding %s, so it may reject or misread text outside ASCII',
            current_setting('server_encoding')),
        'dump the database, and restore it into a new one with ENCODING UTF8'),
    (current_schema() IS NULL, 'session-schema', 'error', 'session',
        format('search_path is %s, and the role can use no such schema, so it finds no tables', current_setting('search_path')),
        'run `consign migrate` if the schema does not exist. Otherwise grant USAGE on it, or correct schema in [store]'),
    (current_setting('is_superuser') = 'off', 'account-rights', 'fine', 'account', 'the role is not a superuser', ''),
    (current_setting('is_superuser') = 'on', 'account-rights', 'warning', 'account', 'the role is a superuser',
        'use a role with only the privileges that consign needs; docs/operations/security.md lists them')
) AS checks (found, code, severity, subject, text, fix)
WHERE found
UNION ALL
SELECT 'server-durability', 'warning', 'role ' || r.rolname,
    'synchronous_commit is off for this role, so a crash can lose events that its producers have committed',
    format('if the role appends events or applies messages: ALTER ROLE %I IN DATABASE %I SET synchronous_commit = on',
        r.rolname, current_database())
FROM pg_roles AS r
WHERE r.rolname <> session_user
    AND (SELECT setting ~* '=(off|false|no|0)$'
        FROM pg_db_role_setting AS s, unnest(s.setconfig) AS setting
        WHERE s.setrole = r.oid AND setting LIKE 'synchronous\_commit=%'
            AND s.setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
        ORDER BY s.setdatabase DESC
        LIMIT 1)
UNION ALL
(
    SELECT 'server-old-snapshot', 'warning', 'server',
        format('%s holds a snapshot that is %s transactions old, so VACUUM cannot remove dead rows: the outbox grows '
            'and claims become slower', name, age(xmin)),
        fix
    FROM holder
    WHERE xmin IS NOT NULL AND (age(xmin) >= 100000 OR age(xmin) >= 1000 AND since < @now - INTERVAL '10 minutes')
    ORDER BY age(xmin) DESC
    LIMIT 3
);
