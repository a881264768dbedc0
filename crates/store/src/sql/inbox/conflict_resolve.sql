-- Purpose: records an operator's decision on a conflict. A conflict stays unresolved while it is being reprocessed.
-- Locks: the row, which is already locked.
-- Index: the one on "id".
-- Guards: "resolved_at", so that an earlier resolution is not overwritten.
UPDATE "consign_conflict"
SET "resolution" = :resolution
-- ? !unresolved: , "resolved_at" = @now
WHERE "id" = :id
    AND "resolved_at" IS NULL;
