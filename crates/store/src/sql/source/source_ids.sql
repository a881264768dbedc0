-- Purpose: returns the ids of a source table's rows that have a state, as in source_count.sql, or of the `listed` ones among them.
-- Needs: source_table
-- Locks: none. With `unlocked`, it returns and briefly locks only the rows that no other transaction has locked.
-- Index: for `listed` rows, the key on the id. With `ranges`, the index of the pending rows, on both sides of the sent ones.
SELECT @source_id AS event_id
-- ? !listed: FROM "configured_source_table" AS @source WHERE @has_state AND @usable_id(@id_value) LIMIT :limit
-- ? listed: FROM @source_table WHERE @is_listed
-- ? listed !unlocked: AND @recheck(@has_state)
-- ? unlocked !kept: @skip_undeletable
-- ? unlocked kept: @skip_locked
;
