-- Purpose: stores a message for a later retry, so that it does not block its queue.
-- Locks: the row.
-- Index: `idx_content`.
-- Why: the key includes the digest of message id and body, so ON DUPLICATE KEY matches only true duplicates. A message is
--   stored once, with its latest reason, and any lease on it ends.
INSERT INTO `consign_parked_delivery` (
    `consumer_name`,
    `content_digest`,
    `business_key`,
    `message_id`,
    `message_type`,
    `source`,
    `headers`,
    `payload`,
    `reason`,
    `detail`,
    `attempts`,
    `aggregate`,
    `version`,
    `due_at`,
    `parked_at`
)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, NOW(6) + INTERVAL ? MICROSECOND, NOW(6))
ON DUPLICATE KEY UPDATE
    `business_key` = VALUES(`business_key`),
    `reason` = VALUES(`reason`),
    `detail` = VALUES(`detail`),
    `attempts` = VALUES(`attempts`),
    `aggregate` = VALUES(`aggregate`),
    `version` = VALUES(`version`),
    `due_at` = VALUES(`due_at`),
    `lease_token` = NULL,
    `locked_until` = NULL;
