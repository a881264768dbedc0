-- Purpose: raises the busy timeout for a migration, which runs once and must get the write lock.
-- Locks: none.
PRAGMA busy_timeout = 30000;
