-- Purpose: stores a message as a dead letter. A duplicate increments the count.
-- Locks: the row.
-- Why: the key includes the digest of message id and body, so ON DUPLICATE KEY matches only true duplicates. The payload is
--   rewritten because earlier releases truncated it.
INSERT INTO `consign_dead_delivery` (
    `consumer_name`,
    `content_digest`,
    `business_key`,
    `message_id`,
    `message_type`,
    `source`,
    `reason`,
    `attempts`,
    `headers`,
    `payload`,
    `payload_bytes`,
    `count`,
    `first_seen_at`,
    `last_seen_at`
)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, 1, NOW(6), NOW(6))
ON DUPLICATE KEY UPDATE
    `count` = `count` + 1,
    `last_seen_at` = NOW(6),
    `reason` = VALUES(`reason`),
    `attempts` = VALUES(`attempts`),
    `payload` = VALUES(`payload`),
    `resolved_at` = NULL,
    `resolution` = NULL;
