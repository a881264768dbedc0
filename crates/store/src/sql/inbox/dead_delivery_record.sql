-- Purpose: stores a message as a dead letter. A duplicate increments the count.
-- Locks: the row.
-- Why: the caller then checks that the row is this message's own. The payload is rewritten because an older data
--   format may have truncated it.
INSERT INTO "consign_dead_delivery" (
    "consumer_name",
    "content_digest",
    "business_key",
    "message_id",
    "message_type",
    "source",
    "reason",
    "attempts",
    "headers",
    "payload",
    "payload_bytes",
    "count",
    "first_seen_at",
    "last_seen_at"
)
VALUES (
    :consumer, :digest, :key, :message_id, :message_type, :source, :reason, :attempts, :headers, :payload, :payload_bytes,
    1, @now, @now
)
@upsert("consumer_name", "content_digest")
    "count" = @old("consign_dead_delivery", "count") + 1,
    "last_seen_at" = @now,
    "reason" = @new("reason"),
    "attempts" = @new("attempts"),
    "payload" = @new("payload"),
    "resolved_at" = NULL,
    "resolution" = NULL;
