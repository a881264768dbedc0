-- Purpose: counts the rows of a source table that are unsent, or have the state that a flag names, up to a limit.
-- Needs: source_table
-- Locks: none.
-- Index: the index of the pending rows. Counting rows in another state may read the whole table.
SELECT COUNT(*) AS counted
FROM (
    SELECT 1 AS found FROM "configured_source_table" AS @source WHERE @has_state
-- ? due_only: AND @is_due_or_young
    LIMIT :limit
) AS found;
