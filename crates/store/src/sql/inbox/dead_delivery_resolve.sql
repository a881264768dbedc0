-- Purpose: records an operator's resolution of a dead letter.
-- Locks: the row, which is already locked.
-- Index: the one on "id".
-- Guards: "resolved_at", so that an earlier resolution is not overwritten.
UPDATE "consign_dead_delivery"
SET "resolved_at" = @now,
    "resolution" = :resolution
WHERE "id" = :id
    AND "resolved_at" IS NULL;
