-- Purpose: lists dead letters for operators, oldest first.
-- Locks: none.
-- Index: the one on "id", in order. consign owns the table, so a hint is safe.
SELECT @dead_delivery_columns
FROM "consign_dead_delivery" @force_index("idx_id")
WHERE "id" > 0
-- ? id: AND "id" = :id
-- ? consumer: AND "consumer_name" = :consumer
-- ? event_type: AND "message_type" = :event_type
-- ? reason_contains: AND @contains("reason", :reason_contains)
-- ? older_than: AND "last_seen_at" <= @before(@now, :older_than)
-- ? unresolved: AND "resolved_at" IS NULL
ORDER BY "id"
LIMIT :limit;
