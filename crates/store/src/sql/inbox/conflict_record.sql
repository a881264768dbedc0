-- Purpose: records a conflict: a known business key with different content. A duplicate increments the count.
-- Locks: the row.
-- Why: the key includes the content digest, so the upsert matches only true duplicates. A duplicate reopens a resolved
--   conflict and replaces the stored message. It does not undo an operator's concurrent decision to reprocess the conflict.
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
    :consumer, :key, :digest, :event_id, :existing_event_id, :comparison, :existing, :message_id, :message_type, :source,
    :headers, :payload, :payload_bytes, :existing_payload, :existing_payload_bytes, 1, @now, @now
)
@upsert("consumer_name", "business_key", "content_digest")
    "count" = @old("consign_conflict", "count") + 1,
    "last_seen_at" = @now,
    "event_id" = @new("event_id"),
    "existing_event_id" = @new("existing_event_id"),
    "existing" = @new("existing"),
    "message_id" = @new("message_id"),
    "message_type" = @new("message_type"),
    "source" = @new("source"),
    "headers" = @new("headers"),
    "payload" = @new("payload"),
    "payload_bytes" = @new("payload_bytes"),
    "existing_payload" = COALESCE(@new("existing_payload"), @old("consign_conflict", "existing_payload")),
    "existing_payload_bytes" = COALESCE(@new("existing_payload_bytes"), @old("consign_conflict", "existing_payload_bytes")),
    "resolved_at" = NULL,
    "resolution" = CASE WHEN @old("consign_conflict", "resolution") = 'reprocessing' THEN 'reprocessing' END;
