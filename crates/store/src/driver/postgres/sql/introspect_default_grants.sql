-- Purpose: returns a row if this database has default privileges. Without them, only its owner can use a new table.
-- Locks: none.
SELECT 1 AS found FROM pg_default_acl LIMIT 1;
