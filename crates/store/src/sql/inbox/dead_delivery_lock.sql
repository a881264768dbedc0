-- Purpose: locks and reads dead letters before they are resolved, so that two operators cannot both resolve one.
-- Locks: the rows, by id ascending.
-- Index: the one on "id". consign owns the table, so a hint is safe.
SELECT @dead_delivery_columns,
    "content_digest" AS content_digest
FROM "consign_dead_delivery" @force_index("idx_id")
WHERE "id" IN (:ids)
ORDER BY "id"
@for_update;
