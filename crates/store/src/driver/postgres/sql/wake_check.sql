-- Purpose: returns the outbox's oid if its trigger reports every new event. With `takes_lock`, also tries to take the sleep lock.
-- Locks: that advisory lock, until the session ends or releases it.
-- Guards: the trigger does not fire for an INSERT that names another table of a hierarchy, or for logical replication. A
--   transaction that has notified cannot be prepared, and fails if some other listener has let the server's queue fill up.
SELECT @integer(c.oid) AS table_id,
    FALSE AS has_locked -- ? !takes_lock
-- ? takes_lock: pg_try_advisory_lock(@sleep_lock(c.oid)) AS has_locked
FROM pg_class AS c
WHERE c.oid = to_regclass(:table) AND c.relkind = 'r' AND NOT c.relhassubclass AND NOT c.relispartition
    AND EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = 'consign_wake' AND tgenabled IN ('O', 'A'))
    AND NOT EXISTS (SELECT FROM pg_subscription_rel WHERE srrelid = c.oid)
    AND current_setting('max_prepared_transactions') = '0'
    AND NOT pg_is_in_recovery()
    AND pg_notification_queue_usage() < 0.01;
