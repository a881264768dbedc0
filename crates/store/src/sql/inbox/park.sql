-- Purpose: stores a message for a later retry, so that it does not block its queue.
-- Locks: the row.
-- Index: the unique key on consumer and digest.
-- Why: the key includes the digest of message id and body, so the upsert matches only true duplicates. A message is
--   stored once, with its latest reason, and any lease on it ends.
INSERT INTO "consign_parked_delivery" (
    "consumer_name",
    "content_digest",
    "business_key",
    "message_id",
    "message_type",
    "source",
    "headers",
    "payload",
    "reason",
    "detail",
    "attempts",
    "aggregate",
    "version",
    "due_at",
    "parked_at"
)
VALUES (
    :consumer, :digest, :key, :message_id, :message_type, :source, :headers, :payload, :reason, :detail, :attempts,
    :aggregate, :version, @after(@now, :delay), @now
)
@upsert("consumer_name", "content_digest")
    "business_key" = @new("business_key"),
    "reason" = @new("reason"),
    "detail" = @new("detail"),
    "attempts" = @new("attempts"),
    "aggregate" = @new("aggregate"),
    "version" = @new("version"),
    "due_at" = @new("due_at"),
    "lease_token" = NULL,
    "locked_until" = NULL;
