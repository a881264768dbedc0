-- Purpose: deletes the listed rows of a source table. A range would also delete rows that committed late.
-- Needs: append_only_table
-- Locks: the rows.
-- Index: the key on the id.
-- Guards: the rows are still pending. `fenced` requires the leader's lease, and `checked` an unchanged checksum.
DELETE FROM @intake_table
WHERE @is_listed
-- ? marked: AND @recheck(@is_pending)
-- ? checked: AND @intake_checksum IN (:checksums)
-- ? fenced: AND @is_leader
;
