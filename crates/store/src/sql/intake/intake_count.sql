-- Purpose: counts the rows of an append-only table, up to a limit.
-- Needs: append_only_table
-- Locks: none.
-- Index: any.
SELECT COUNT(*) AS counted
FROM (SELECT 1 AS found FROM "append_only_table" LIMIT :limit) AS found;
