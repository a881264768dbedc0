-- Purpose: stores messages for a later retry, so that they do not block their queue.
-- Locks: the rows.
-- Index: the unique key on consumer and digest.
-- Why: a message is stored once, with its latest reason, and any lease on it ends. The caller then checks that the row is
--   this message's own, so the business key may change only if the message is identical.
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
VALUES
-- @row
(
    :consumer, :digest, :key, :message_id, :message_type, :source, :headers, :payload, :reason, :detail, :attempts,
    :aggregate, :version, @after(@now, :delay), @now
)
-- @end
@upsert("consumer_name", "content_digest")
    "business_key" = CASE
        WHEN @old("consign_parked_delivery", "headers") = @new("headers")
            AND @old("consign_parked_delivery", "source") = @new("source")
        THEN @new("business_key")
        ELSE @old("consign_parked_delivery", "business_key")
    END,
    "reason" = @new("reason"),
    "detail" = @new("detail"),
    "attempts" = @new("attempts"),
    "aggregate" = @new("aggregate"),
    "version" = @new("version"),
    "due_at" = @new("due_at"),
    "lease_token" = NULL,
    "locked_until" = NULL;
