-- Purpose: returns a consumer's conflicts for the listed business keys.
-- Locks: none.
-- Index: a prefix of the primary key.
SELECT `business_key` AS business_key,
    `content_digest` AS content_digest,
    `event_id` AS event_id,
    DATE_FORMAT(`last_seen_at`, '%Y-%m-%d %H:%i:%s.%f') AS last_seen_at,
    `resolution` AS resolution
-- ? id: , `id` AS id
FROM `consign_conflict`
WHERE `consumer_name` = ?
    AND `business_key` IN (?)
LIMIT 10000;
