-- Purpose: checks the privileges and values that the leader's writes need. EXPLAIN changes no row, and fires no trigger.
-- Needs: source_table
-- Locks: none.
-- ? !kept: @explain DELETE FROM "configured_source_table" WHERE 1 = 0
-- ? kept: @explain UPDATE "configured_source_table" AS @source
-- ? kept !failed: SET @set_sent WHERE 1 = 0
-- ? kept failed: SET @set_failed WHERE 1 = 0
;
