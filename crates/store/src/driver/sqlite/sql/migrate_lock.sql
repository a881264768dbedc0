-- Purpose: begins the migration's transaction, so that only one runs at a time and a failed step rolls everything back.
-- Locks: the write lock, until migrate_unlock.sql.
BEGIN IMMEDIATE;
