-- Purpose: deletes the listed rows of a source table. A range would also delete rows that committed late.
-- Needs: source_table
-- Locks: the rows.
-- Index: the key on the id.
-- Guards: the rows are still pending. `fenced` requires the leader's lease, and `checked` an unchanged checksum.
DELETE FROM @source_table
WHERE @is_listed
-- ? marked: AND @recheck(@is_pending)
-- ? checked: AND @source_checksum IN (:checksums)
-- ? fenced: AND @is_leader
;
