-- Purpose: tells an idle relay whether a source table has any row to publish.
-- Needs: source_table
-- Locks: none. It has no parameters, so that it can run outside a transaction.
-- Index: that of source_read.sql. ORDER BY keeps the planner on that index, where deleted rows cost least.
SELECT 1 AS found
FROM @searched_table
WHERE @is_next
ORDER BY @sort_columns
LIMIT 1;
