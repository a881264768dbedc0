-- Purpose: stores a message for a later retry, so that it does not block its queue.
-- Locks: the write lock.
-- Why: the key includes the digest of message id and body, so ON CONFLICT matches only true duplicates. A message is stored
--   once, with its latest reason, and any lease on it ends.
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
    ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?,
    strftime('%Y-%m-%d %H:%M:%f000', 'now', ?),
    strftime('%Y-%m-%d %H:%M:%f000', 'now')
)
ON CONFLICT ("consumer_name", "content_digest") DO UPDATE
SET "business_key" = excluded."business_key",
    "reason" = excluded."reason",
    "detail" = excluded."detail",
    "attempts" = excluded."attempts",
    "aggregate" = excluded."aggregate",
    "version" = excluded."version",
    "due_at" = excluded."due_at",
    "lease_token" = NULL,
    "locked_until" = NULL;
