-- Purpose: deletes the listed rows of an append-only table. A range would also delete rows that committed late.
-- Needs: append_only_table
-- Locks: the rows.
-- Index: the key on the id.
-- Guards: `fenced` requires the leader's lease, and `checked` an unchanged checksum.
DELETE FROM @intake_table
WHERE intake."event_id" IN (:ids)
-- ? checked: AND @intake_checksum IN (:checksums)
-- ? fenced: AND @is_leader
;
