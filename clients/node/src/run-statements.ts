// Generated from clients/tasks/statements.sql, which explains each statement. Do not edit.
export const STATEMENTS = {
  postgres: {
    read_run: [
      { sql: `SELECT CONCAT(version, ',', CASE WHEN updated_at > clock_timestamp() THEN 'live' ELSE 'ended' END, ',', state)
FROM @consign_progress WHERE consumer_name = ? AND aggregate = ?`, parameters: ["runs_name", "key"] },
    ],
    lock_run: [
      { sql: `SELECT CONCAT(version, ',', CASE WHEN updated_at > clock_timestamp() THEN 'live' ELSE 'ended' END, ',', state)
FROM @consign_progress WHERE consumer_name = ? AND aggregate = ? FOR UPDATE`, parameters: ["runs_name", "key"] },
    ],
    try_lock_run: [
      { sql: `SELECT CONCAT(version, ',', CASE WHEN updated_at > clock_timestamp() THEN 'live' ELSE 'ended' END, ',', state)
FROM @consign_progress WHERE consumer_name = ? AND aggregate = ? FOR UPDATE SKIP LOCKED`, parameters: ["runs_name", "key"] },
    ],
    insert_run: [
      { sql: `INSERT INTO @consign_progress (consumer_name, aggregate, version, state, updated_at)
SELECT ?, ?, 1, ?, clock_timestamp() + INTERVAL '15' SECOND
WHERE NOT EXISTS (SELECT FROM @consign_progress WHERE consumer_name = ? AND aggregate = ?)
ON CONFLICT DO NOTHING RETURNING 1`, parameters: ["new_runs_name", "new_key", "state", "runs_name", "key"] },
    ],
    start_run: [
      { sql: `UPDATE @consign_progress SET version = ?, state = ?, updated_at = clock_timestamp() + INTERVAL '15' SECOND
WHERE consumer_name = ? AND aggregate = ?`, parameters: ["runs", "state", "runs_name", "key"] },
    ],
    renew_run: [
      { sql: `UPDATE @consign_progress SET updated_at = clock_timestamp() + INTERVAL '15' SECOND
WHERE consumer_name = ? AND aggregate = ? AND state = ?`, parameters: ["runs_name", "key", "state"] },
    ],
    end_run: [
      { sql: `UPDATE @consign_progress SET version = ?, state = ?, updated_at = clock_timestamp()
WHERE consumer_name = ? AND aggregate = ?`, parameters: ["runs", "state", "runs_name", "key"] },
    ],
    read_call: [
      { sql: `SELECT CONCAT(version, ',', state) FROM @consign_progress WHERE consumer_name = ? AND aggregate = ?`, parameters: ["call_name", "key"] },
    ],
    write_call: [
      { sql: `INSERT INTO @consign_progress (consumer_name, aggregate, version, state, updated_at)
VALUES (?, ?, ?, ?, clock_timestamp())
ON CONFLICT (consumer_name, aggregate) DO UPDATE SET version = excluded.version, state = excluded.state`, parameters: ["call_name", "key", "requeued", "idempotency_key"] },
    ],
    delete_rows: [
      { sql: `DELETE FROM @consign_progress WHERE consumer_name IN (?, ?) AND aggregate = ?`, parameters: ["runs_name", "call_name", "key"] },
    ],
    delete_rows_in_finish: [
      { sql: `DELETE FROM @consign_progress WHERE consumer_name IN (?, ?) AND aggregate = ?
AND current_setting('transaction_isolation') = 'read committed'`, parameters: ["runs_name", "call_name", "key"] },
    ],
  },
  mysql: {
    read_run: [
      { sql: `SELECT CONCAT(version, ',', CASE WHEN updated_at > UTC_TIMESTAMP(6) THEN 'live' ELSE 'ended' END, ',', state)
FROM @consign_progress WHERE consumer_name = ? AND aggregate = ?`, parameters: ["runs_name", "key"] },
    ],
    lock_run: [
      { sql: `SELECT CONCAT(version, ',', CASE WHEN updated_at > UTC_TIMESTAMP(6) THEN 'live' ELSE 'ended' END, ',', state)
FROM @consign_progress WHERE consumer_name = ? AND aggregate = ? FOR UPDATE`, parameters: ["runs_name", "key"] },
    ],
    try_lock_run: [
      { sql: `SELECT CONCAT(version, ',', CASE WHEN updated_at > UTC_TIMESTAMP(6) THEN 'live' ELSE 'ended' END, ',', state)
FROM @consign_progress WHERE consumer_name = ? AND aggregate = ? FOR UPDATE SKIP LOCKED`, parameters: ["runs_name", "key"] },
    ],
    insert_run: [
      { sql: `INSERT INTO @consign_progress (consumer_name, aggregate, version, state, updated_at)
VALUES (?, ?, 1, ?, UTC_TIMESTAMP(6) + INTERVAL '15' SECOND)
ON DUPLICATE KEY UPDATE version = version`, parameters: ["runs_name", "key", "state"] },
    ],
    start_run: [
      { sql: `UPDATE @consign_progress SET version = ?, state = ?, updated_at = UTC_TIMESTAMP(6) + INTERVAL '15' SECOND
WHERE consumer_name = ? AND aggregate = ?`, parameters: ["runs", "state", "runs_name", "key"] },
    ],
    renew_run: [
      { sql: `UPDATE @consign_progress SET updated_at = UTC_TIMESTAMP(6) + INTERVAL '15' SECOND
WHERE consumer_name = ? AND aggregate = ? AND state = ?`, parameters: ["runs_name", "key", "state"] },
    ],
    end_run: [
      { sql: `UPDATE @consign_progress SET version = ?, state = ?, updated_at = UTC_TIMESTAMP(6)
WHERE consumer_name = ? AND aggregate = ?`, parameters: ["runs", "state", "runs_name", "key"] },
    ],
    read_call: [
      { sql: `SELECT CONCAT(version, ',', state) FROM @consign_progress WHERE consumer_name = ? AND aggregate = ?`, parameters: ["call_name", "key"] },
    ],
    write_call: [
      { sql: `INSERT INTO @consign_progress (consumer_name, aggregate, version, state, updated_at)
VALUES (?, ?, ?, ?, UTC_TIMESTAMP(6))
ON DUPLICATE KEY UPDATE version = ?, state = ?`, parameters: ["call_name", "key", "requeued", "idempotency_key", "requeued", "idempotency_key"] },
    ],
    delete_rows: [
      { sql: `DELETE FROM @consign_progress WHERE consumer_name = ? AND aggregate = ?`, parameters: ["runs_name", "key"] },
      { sql: `DELETE FROM @consign_progress WHERE consumer_name = ? AND aggregate = ?`, parameters: ["call_name", "key"] },
    ],
    delete_rows_in_finish: [
      { sql: `DELETE FROM @consign_progress WHERE consumer_name = ? AND aggregate = ?`, parameters: ["runs_name", "key"] },
      { sql: `DELETE FROM @consign_progress WHERE consumer_name = ? AND aggregate = ?`, parameters: ["call_name", "key"] },
    ],
  },
} as const;
