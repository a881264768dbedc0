"""Generated from clients/tasks/statements.sql, which explains each statement. Do not edit."""

# ruff: noqa: E501

POSTGRES = {
    "read_run": [
        """SELECT CONCAT(version, ',', CASE WHEN updated_at > clock_timestamp() THEN 'live' ELSE 'ended' END, ',', state)
FROM {table} WHERE consumer_name = %(runs_name)s AND aggregate = %(key)s""",
    ],
    "lock_run": [
        """SELECT CONCAT(version, ',', CASE WHEN updated_at > clock_timestamp() THEN 'live' ELSE 'ended' END, ',', state)
FROM {table} WHERE consumer_name = %(runs_name)s AND aggregate = %(key)s FOR UPDATE""",
    ],
    "try_lock_run": [
        """SELECT CONCAT(version, ',', CASE WHEN updated_at > clock_timestamp() THEN 'live' ELSE 'ended' END, ',', state)
FROM {table} WHERE consumer_name = %(runs_name)s AND aggregate = %(key)s FOR UPDATE SKIP LOCKED""",
    ],
    "insert_run": [
        """INSERT INTO {table} (consumer_name, aggregate, version, state, updated_at)
SELECT %(new_runs_name)s, %(new_key)s, 1, %(state)s, clock_timestamp() + INTERVAL '15' SECOND
WHERE NOT EXISTS (SELECT FROM {table} WHERE consumer_name = %(runs_name)s AND aggregate = %(key)s)
ON CONFLICT DO NOTHING RETURNING 1""",
    ],
    "start_run": [
        """UPDATE {table} SET version = %(runs)s, state = %(state)s, updated_at = clock_timestamp() + INTERVAL '15' SECOND
WHERE consumer_name = %(runs_name)s AND aggregate = %(key)s""",
    ],
    "renew_run": [
        """UPDATE {table} SET updated_at = clock_timestamp() + INTERVAL '15' SECOND
WHERE consumer_name = %(runs_name)s AND aggregate = %(key)s AND state = %(state)s""",
    ],
    "end_run": [
        """UPDATE {table} SET version = %(runs)s, state = %(state)s, updated_at = clock_timestamp()
WHERE consumer_name = %(runs_name)s AND aggregate = %(key)s""",
    ],
    "read_call": [
        """SELECT CONCAT(version, ',', state) FROM {table} WHERE consumer_name = %(call_name)s AND aggregate = %(key)s""",
    ],
    "write_call": [
        """INSERT INTO {table} (consumer_name, aggregate, version, state, updated_at)
VALUES (%(call_name)s, %(key)s, %(requeued)s, %(idempotency_key)s, clock_timestamp())
ON CONFLICT (consumer_name, aggregate) DO UPDATE SET version = excluded.version, state = excluded.state""",
    ],
    "delete_rows": [
        """DELETE FROM {table} WHERE consumer_name IN (%(runs_name)s, %(call_name)s) AND aggregate = %(key)s""",
    ],
    "delete_rows_in_finish": [
        """DELETE FROM {table} WHERE consumer_name IN (%(runs_name)s, %(call_name)s) AND aggregate = %(key)s
AND current_setting('transaction_isolation') = 'read committed'""",
    ],
}

MYSQL = {
    "read_run": [
        """SELECT CONCAT(version, ',', CASE WHEN updated_at > UTC_TIMESTAMP(6) THEN 'live' ELSE 'ended' END, ',', state)
FROM {table} WHERE consumer_name = %(runs_name)s AND aggregate = %(key)s""",
    ],
    "lock_run": [
        """SELECT CONCAT(version, ',', CASE WHEN updated_at > UTC_TIMESTAMP(6) THEN 'live' ELSE 'ended' END, ',', state)
FROM {table} WHERE consumer_name = %(runs_name)s AND aggregate = %(key)s FOR UPDATE""",
    ],
    "try_lock_run": [
        """SELECT CONCAT(version, ',', CASE WHEN updated_at > UTC_TIMESTAMP(6) THEN 'live' ELSE 'ended' END, ',', state)
FROM {table} WHERE consumer_name = %(runs_name)s AND aggregate = %(key)s FOR UPDATE SKIP LOCKED""",
    ],
    "insert_run": [
        """INSERT INTO {table} (consumer_name, aggregate, version, state, updated_at)
VALUES (%(runs_name)s, %(key)s, 1, %(state)s, UTC_TIMESTAMP(6) + INTERVAL '15' SECOND)
ON DUPLICATE KEY UPDATE version = version""",
    ],
    "start_run": [
        """UPDATE {table} SET version = %(runs)s, state = %(state)s, updated_at = UTC_TIMESTAMP(6) + INTERVAL '15' SECOND
WHERE consumer_name = %(runs_name)s AND aggregate = %(key)s""",
    ],
    "renew_run": [
        """UPDATE {table} SET updated_at = UTC_TIMESTAMP(6) + INTERVAL '15' SECOND
WHERE consumer_name = %(runs_name)s AND aggregate = %(key)s AND state = %(state)s""",
    ],
    "end_run": [
        """UPDATE {table} SET version = %(runs)s, state = %(state)s, updated_at = UTC_TIMESTAMP(6)
WHERE consumer_name = %(runs_name)s AND aggregate = %(key)s""",
    ],
    "read_call": [
        """SELECT CONCAT(version, ',', state) FROM {table} WHERE consumer_name = %(call_name)s AND aggregate = %(key)s""",
    ],
    "write_call": [
        """INSERT INTO {table} (consumer_name, aggregate, version, state, updated_at)
VALUES (%(call_name)s, %(key)s, %(requeued)s, %(idempotency_key)s, UTC_TIMESTAMP(6))
ON DUPLICATE KEY UPDATE version = %(requeued)s, state = %(idempotency_key)s""",
    ],
    "delete_rows": [
        """DELETE FROM {table} WHERE consumer_name = %(runs_name)s AND aggregate = %(key)s""",
        """DELETE FROM {table} WHERE consumer_name = %(call_name)s AND aggregate = %(key)s""",
    ],
    "delete_rows_in_finish": [
        """DELETE FROM {table} WHERE consumer_name = %(runs_name)s AND aggregate = %(key)s""",
        """DELETE FROM {table} WHERE consumer_name = %(call_name)s AND aggregate = %(key)s""",
    ],
}
