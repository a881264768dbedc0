-- Purpose: shows whether the database can find the pending rows of a source table in an index.
-- Needs: source_table
-- Locks: none.
@explain SELECT 1 FROM "configured_source_table" AS @source WHERE @is_pending;
