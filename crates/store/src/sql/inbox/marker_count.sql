-- Purpose: counts the deduplication records (markers).
-- Locks: none.
-- Index: primary key.
SELECT COUNT(*)
FROM "consumed_operation";
