-- Purpose: locks the rows that an ordered claim chose, and returns them with the values that they will have once claimed.
-- Locks: rows by primary key ascending, without waiting.
-- Index: primary key.
-- Guards: `status` = 'NEW' and SKIP LOCKED. If a row is skipped, the caller also drops the later events of its aggregate. The
--   database computes ages and timestamps in the session's time zone; the relay never interprets a date.
SELECT `event_id` AS event_id,
    CAST(`aggregate_id` AS CHAR) AS aggregate_id,
    `event_type` AS event_type,
    `payload` AS payload,
    LEAST(CAST(COALESCE(`attempts`, 0) AS SIGNED) + 1, 2147483647) AS attempts,
    CAST(NULLIF(UNIX_TIMESTAMP(`created_at`), 0) * 1000000 AS SIGNED) AS created_at_micros,
    TIMESTAMPDIFF(MICROSECOND, `created_at`, NOW(6)) AS age_micros
-- ? aggregate_type: , `aggregate_type` AS aggregate_type
-- ? aggregate_version: , CAST(`aggregate_version` AS SIGNED) AS aggregate_version
-- ? destination: , `destination` AS destination
-- ? route_key: , `route_key` AS route_key
-- ? headers: , `headers` AS headers
-- ? business_key: , `business_key` AS business_key
-- ? last_outcome: , `last_outcome` IS NOT NULL AS repeated
-- ? delay: , COALESCE(consign_delay, IF(`last_outcome` IS NULL,
-- ? delay:     GREATEST(TIMESTAMPDIFF(MICROSECOND, `created_at`, `available_at`), 0), 0), 0) AS delay_micros
FROM `outbox_event`
WHERE `event_id` IN (?)
    AND `status` = 'NEW'
FOR UPDATE SKIP LOCKED;
