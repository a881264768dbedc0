-- Purpose: returns the journal mode, to verify that WAL is on. Some file systems do not support it.
-- Locks: none.
PRAGMA journal_mode;
