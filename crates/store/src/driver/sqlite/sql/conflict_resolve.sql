-- Purpose: records an operator's resolution of a conflict.
-- Locks: the write lock, held by the operator's transaction.
-- Index: primary key.
-- Guards: `resolved_at`, so that an earlier resolution is not overwritten.
UPDATE "consign_conflict"
SET "resolved_at" = strftime('%Y-%m-%d %H:%M:%f000', 'now'),
    "resolution" = ?
WHERE "id" = ?
    AND "resolved_at" IS NULL;
