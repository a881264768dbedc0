-- Purpose: returns a row if a schema exists.
-- Locks: none.
SELECT 1 FROM pg_namespace WHERE nspname = :schema;
