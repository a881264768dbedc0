-- Purpose: reads full outbox rows: those just claimed, one event for `trace` (`followed`), or the next page of a scan.
-- Locks: none; claimed rows are already locked by the claim.
-- Index: primary key.
-- Guards: the lease token, so that only this claim's rows are read. The database computes ages and timestamps in the session's
--   time zone; the relay never interprets a date.
SELECT `event_id` AS event_id,
    CAST(`aggregate_id` AS CHAR) AS aggregate_id,
    `event_type` AS event_type,
    `payload` AS payload,
    CAST(`attempts` AS SIGNED) AS attempts,
    CAST(NULLIF(UNIX_TIMESTAMP(`created_at`), 0) * 1000000 AS SIGNED) AS created_at_micros,
    TIMESTAMPDIFF(MICROSECOND, `created_at`, NOW(6)) AS age_micros
-- ? aggregate_type: , `aggregate_type` AS aggregate_type
-- ? aggregate_version: , CAST(`aggregate_version` AS SIGNED) AS aggregate_version
-- ? destination: , `destination` AS destination
-- ? route_key: , `route_key` AS route_key
-- ? headers: , `headers` AS headers
-- ? business_key: , `business_key` AS business_key
-- ? last_outcome: , `last_outcome` IS NOT NULL AS repeated
-- ? followed: , CAST(`status` AS CHAR) AS status
-- ? followed: , DATE_FORMAT(`created_at`, '%Y-%m-%d %H:%i:%s.%f') AS created_at
-- ? followed: , DATE_FORMAT(`available_at`, '%Y-%m-%d %H:%i:%s.%f') AS available_at
-- ? followed: , DATE_FORMAT(`locked_until`, '%Y-%m-%d %H:%i:%s.%f') AS locked_until
-- ? followed sent_at: , DATE_FORMAT(`sent_at`, '%Y-%m-%d %H:%i:%s.%f') AS sent_at
-- ? followed last_error: , CAST(`last_error` AS CHAR) AS last_error
-- ? followed inline: , consign_sent_by AS sent_by, TIMESTAMPDIFF(MICROSECOND, consign_claimed_at, `sent_at`) AS took_micros
-- ? walked: , CAST(`status` AS CHAR) AS status
-- ? walked sent_at: , TIMESTAMPDIFF(SECOND, `sent_at`, NOW(6)) AS sent_seconds
FROM `outbox_event`
WHERE `event_id` IN (?) -- ? !paged
    AND `lease_token` = ? -- ? !followed !walked
-- ? paged behind: WHERE `event_id` > ?
-- ? paged: ORDER BY `event_id` LIMIT ?
;
