-- Purpose: returns whether the listed messages are parked for a consumer, and why.
-- Locks: none.
-- Index: `idx_content`.
SELECT `content_digest` AS content_digest,
    `detail` AS detail,
    CAST(`attempts` AS SIGNED) AS attempts,
    DATE_FORMAT(`due_at`, '%Y-%m-%d %H:%i:%s.%f') AS due_at
FROM `consign_parked_delivery`
WHERE `consumer_name` = ?
    AND `content_digest` IN (?);
