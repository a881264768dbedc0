-- Purpose: returns the ids of an append-only table's rows: all of them, or those of the `listed` rows that exist.
-- Needs: append_only_table
-- Locks: none. With `unlocked`, it returns and briefly locks only the rows that no other transaction has locked.
-- Index: the key on the id.
SELECT @intake_id AS event_id
FROM @intake_table
-- ? listed: WHERE intake."event_id" IN (:ids)
-- ? !listed: LIMIT :limit
-- ? unlocked: FOR UPDATE SKIP LOCKED
;
