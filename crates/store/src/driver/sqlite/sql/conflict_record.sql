-- Purpose: records a conflict: a known business key with different content. A duplicate increments the count.
-- Locks: the write lock.
-- Why: the key includes the content digest, so ON CONFLICT matches only true duplicates. A duplicate reopens a resolved
--   conflict and replaces the stored message.
INSERT INTO "consign_conflict" (
    "consumer_name",
    "business_key",
    "content_digest",
    "event_id",
    "existing_event_id",
    "comparison",
    "existing",
    "message_id",
    "message_type",
    "source",
    "headers",
    "payload",
    "payload_bytes",
    "existing_payload",
    "existing_payload_bytes",
    "count",
    "first_seen_at",
    "last_seen_at"
)
VALUES (
    ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, 1,
    strftime('%Y-%m-%d %H:%M:%f000', 'now'),
    strftime('%Y-%m-%d %H:%M:%f000', 'now')
)
ON CONFLICT ("consumer_name", "business_key", "content_digest") DO UPDATE
SET "count" = "count" + 1,
    "last_seen_at" = excluded."last_seen_at",
    "event_id" = excluded."event_id",
    "existing_event_id" = excluded."existing_event_id",
    "existing" = excluded."existing",
    "message_id" = excluded."message_id",
    "message_type" = excluded."message_type",
    "source" = excluded."source",
    "headers" = excluded."headers",
    "payload" = excluded."payload",
    "payload_bytes" = excluded."payload_bytes",
    "existing_payload" = COALESCE(excluded."existing_payload", "existing_payload"),
    "existing_payload_bytes" = COALESCE(excluded."existing_payload_bytes", "existing_payload_bytes"),
    "resolved_at" = NULL,
    "resolution" = NULL;
