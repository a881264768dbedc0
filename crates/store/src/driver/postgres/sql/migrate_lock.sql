-- Purpose: tries to take the lock that allows one migration at a time per database. Its key is "consign" in ASCII.
-- Locks: an advisory lock, until this transaction ends. The migration itself runs on another connection.
-- Why: a session-level lock would leak behind a pooler. A statement that waits for the lock holds a snapshot, which the
--   holder's CREATE INDEX CONCURRENTLY would wait for in turn (golang-migrate/migrate#960). An idle READ COMMITTED
--   transaction holds no snapshot.
BEGIN ISOLATION LEVEL READ COMMITTED;
SET LOCAL idle_in_transaction_session_timeout = 0;
SELECT pg_try_advisory_xact_lock(27988542867728238);
