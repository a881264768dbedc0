-- Purpose: lists dead letters for operators, oldest first.
-- Locks: none.
-- Index: the one on "id", in order. consign owns the table, so a hint is safe.
SELECT @dead_delivery_columns
FROM "consign_dead_delivery" @force_index("idx_id")
WHERE "id" > 0
-- ? id: AND "id" IN (:ids)
-- ? consumer: AND "consumer_name" = :consumer
-- ? event_type: AND "message_type" = :event_type
-- ? reason_contains: AND @contains("reason", :reason_contains)
-- ? older_than: AND "last_seen_at" <= @before(@now, :older_than)
-- ? after_id: AND "id" > :after_id
-- ? bounded: AND "id" <= :edge_id
-- ? by_key: AND ("business_key" = :key OR @contains("headers", :aggregate_header))
-- ? by_from: AND "last_seen_at" >= @timestamp(:from)
-- ? by_to: AND "last_seen_at" <= @timestamp(:to)
-- ? by_event_type: AND "message_type" = :event_type
-- ? by_destination: AND "consumer_name" = :destination
-- ? by_error: AND @contains("reason", :error)
-- ? unresolved: AND "resolved_at" IS NULL
ORDER BY "id"
LIMIT :limit;
