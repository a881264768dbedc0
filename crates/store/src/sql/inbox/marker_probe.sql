-- Purpose: fails if the markers cannot be read, as without the privilege or under a table lock.
-- Locks: none.
-- Index: none; it reads no row.
SELECT 1 AS found
FROM "consumed_operation"
WHERE 1 = 0;
