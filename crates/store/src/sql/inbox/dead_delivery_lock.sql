-- Purpose: locks and reads a dead letter before it is resolved, so that two operators cannot both resolve it.
-- Locks: the row.
-- Index: the one on "id". consign owns the table, so a hint is safe.
SELECT @dead_delivery_columns,
    "content_digest" AS content_digest
FROM "consign_dead_delivery" @force_index("idx_id")
WHERE "id" = :id
@for_update;
