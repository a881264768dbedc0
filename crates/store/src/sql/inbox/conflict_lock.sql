-- Purpose: locks and reads a conflict before it is resolved, so that two operators cannot both resolve it.
-- Locks: the row.
-- Index: the one on "id". consign owns the table, so a hint is safe.
SELECT @conflict_columns
FROM "consign_conflict" @force_index("idx_id")
WHERE "id" = :id
@for_update;
