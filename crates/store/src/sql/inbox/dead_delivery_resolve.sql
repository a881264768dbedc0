-- Purpose: records an operator's resolution of dead letters.
-- Locks: the rows, which are already locked.
-- Index: the one on "id".
-- Guards: "resolved_at", so that an earlier resolution is not overwritten.
UPDATE "consign_dead_delivery" @force_index("idx_id")
SET "resolved_at" = @now,
    "resolution" = :resolution
WHERE "id" IN (:ids)
    AND "resolved_at" IS NULL;
