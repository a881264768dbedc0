-- Purpose: makes a query on many tables give up long before deadlock_timeout. Otherwise the server might end a deadlock with a
--   migration of two of those tables by cancelling the migration.
-- Locks: none.
SET LOCAL lock_timeout = '100ms';
