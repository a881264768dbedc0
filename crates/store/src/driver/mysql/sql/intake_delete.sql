-- Purpose: deletes the listed rows of an append-only table. A range would also delete rows that committed late.
-- Needs: append_only_table
-- Locks: the rows.
-- Index: the key on the id.
-- Guards: `fenced` requires the leader's lease, and `checked` an unchanged checksum.
-- Why: if an IN list names most rows of a table, both servers scan it despite FORCE INDEX, and wait for the uncommitted rows of
--   producers. A join looks up each row by itself, provided that the id has the collation of its column.
DELETE intake
FROM JSON_TABLE(:rows, '$[*]' COLUMNS (id VARCHAR(255) CHARACTER SET utf8mb4 PATH '$[0]', checksum BIGINT PATH '$[1]')) AS listed
STRAIGHT_JOIN @intake_table ON intake."event_id" =
-- ? id_bytes: UNHEX(listed.id)
-- ? id_number: CAST(listed.id AS DECIMAL(20))
-- ? id_uuid: listed.id
-- ? !id_bytes !id_number !id_uuid: CONVERT(listed.id USING "id_character_set") COLLATE "id_collation"
WHERE TRUE
-- ? checked: AND @intake_checksum = listed.checksum
-- ? fenced: AND @is_leader
;
