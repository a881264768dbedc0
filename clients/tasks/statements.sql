-- The statements of the task protocol. README.md describes the rows, and when each statement runs.
--
-- After an edit, run `python3 clients/tasks/generate.py`, which writes each package's copy.
--
-- `-- statement NAME` and `-- macro NAME` each begin a text, which is for both databases unless the line names one.
-- `@NAME` inserts a macro, `@table` is consign_progress in the inbox's schema, and `:name` is a parameter.
-- Every statement finds its rows by the primary key.

-- macro now postgres
clock_timestamp()
-- macro now mysql
UTC_TIMESTAMP(6)

-- macro lease_end
@now + INTERVAL '15' SECOND

-- macro is_run_row
consumer_name = :runs_name AND aggregate = :key

-- macro is_call_row
consumer_name = :call_name AND aggregate = :key

-- macro columns
consumer_name, aggregate, version, state, updated_at

-- statement read_run
-- Returns one column of text, such as "2,live,running:TOKEN", because libraries differ in their numbers and booleans.
SELECT CONCAT(version, ',', CASE WHEN updated_at > @now THEN 'live' ELSE 'ended' END, ',', state)
FROM @table WHERE @is_run_row

-- statement lock_run
@read_run FOR UPDATE

-- statement try_lock_run
-- Does not wait, because each repeated push would keep a connection while a handler or a callback hangs.
@read_run FOR UPDATE SKIP LOCKED

-- statement insert_run postgres
-- Returns a row if it has inserted one. ON CONFLICT alone would wait for a locked row. PostgreSQL deduces another type
-- for a parameter in the select list, so the names and keys are separate parameters.
INSERT INTO @table (@columns)
SELECT :new_runs_name, :new_key, 1, :state, @lease_end
WHERE NOT EXISTS (SELECT FROM @table WHERE @is_run_row)
ON CONFLICT DO NOTHING RETURNING 1
-- statement insert_run mysql
-- Run it only if `read_run` finds no row, because it waits for a locked one. INSERT IGNORE would take a shared lock, with
-- which two pushes keep each other from locking the row.
INSERT INTO @table (@columns)
VALUES (:runs_name, :key, 1, :state, @lease_end)
ON DUPLICATE KEY UPDATE version = version

-- statement start_run
-- Needs the row's lock.
UPDATE @table SET version = :runs, state = :state, updated_at = @lease_end
WHERE @is_run_row

-- statement renew_run
UPDATE @table SET updated_at = @lease_end
WHERE @is_run_row AND state = :state

-- statement end_run
-- Needs the row's lock.
UPDATE @table SET version = :runs, state = :state, updated_at = @now
WHERE @is_run_row

-- statement read_call
-- Returns one column of text: the time of the latest requeue, a comma, and the idempotency key.
SELECT CONCAT(version, ',', state) FROM @table WHERE @is_call_row

-- statement write_call postgres
-- Needs the lock of the run row.
INSERT INTO @table (@columns)
VALUES (:call_name, :key, :requeued, :idempotency_key, @now)
ON CONFLICT (consumer_name, aggregate) DO UPDATE SET version = excluded.version, state = excluded.state
-- statement write_call mysql
INSERT INTO @table (@columns)
VALUES (:call_name, :key, :requeued, :idempotency_key, @now)
ON DUPLICATE KEY UPDATE version = :requeued, state = :idempotency_key

-- statement delete_rows postgres
DELETE FROM @table WHERE consumer_name IN (:runs_name, :call_name) AND aggregate = :key
-- statement delete_rows mysql
-- For two keys, MySQL scans a small table and locks the rows of other runs, even with FORCE INDEX. So this text has two
-- statements, which run in turn.
DELETE FROM @table WHERE @is_run_row;
DELETE FROM @table WHERE @is_call_row

-- statement delete_rows_in_finish postgres
-- At a stricter level, a renewal after the transaction's snapshot would make the DELETE fail.
@delete_rows
AND current_setting('transaction_isolation') = 'read committed'
-- statement delete_rows_in_finish mysql
@delete_rows
