-- Purpose: returns the highest sequence among the pending rows of a source table, at which the next pass ends.
-- Needs: source_table
-- Locks: none.
-- Index: that of source_read.sql, backwards.
SELECT @text(MAX(@sequence)) AS horizon
FROM @searched_table
WHERE @is_pending;
