-- Purpose: tells an idle relay whether a source table has any row to publish.
-- Needs: source_table
-- Locks: none. It has no parameters, so that it can run outside a transaction.
-- Index: the index of the pending rows. Where sent rows are deleted, ORDER BY keeps the planner on that of source_read.sql.
-- Why: a table that keeps its rows is polled in no order. If it was analyzed during a backlog, the planner would expect to meet a
--   pending row soon in the order of the key, and would pass all sent rows.
SELECT 1 AS found
FROM @searched_table
WHERE @is_next
-- ? !kept: ORDER BY @sort_columns
LIMIT 1;
