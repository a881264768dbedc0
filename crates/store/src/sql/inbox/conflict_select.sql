-- Purpose: lists conflicts for operators, newest first.
-- Locks: none.
-- Index: the one on "id", in order. consign owns the table, so a hint is safe.
SELECT @conflict_columns
FROM "consign_conflict" @force_index("idx_id")
WHERE "id" > 0
-- ? id: AND "id" = :id
-- ? before_id: AND "id" < :before_id
-- ? consumer: AND "consumer_name" = :consumer
-- ? key: AND "business_key" = :key
-- ? unresolved: AND "resolved_at" IS NULL
ORDER BY "id" DESC
LIMIT :limit;
