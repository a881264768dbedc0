-- Purpose: lists DEAD events for operators, oldest first, by filter. With `by_id`, returns one event of any status.
-- Locks: none.
-- Index: the DEAD range of `idx_pending`, in order, or the primary key for one event. See claim_select.sql about the hint.
-- Why: a subquery reads the payloads: without the index, sorting rows with large payloads fails (error 1038). LEFT counts
--   characters in JSON and text columns.
SELECT /*+ INDEX(listed `idx_pending`) */ -- ? !by_id
-- ? by_id: SELECT
    listed.`event_id` AS event_id,
    CAST(listed.`status` AS CHAR) AS status,
    CAST(listed.`event_type` AS CHAR) AS event_type,
    CAST(listed.`aggregate_id` AS CHAR) AS aggregate_id,
    CAST(COALESCE(listed.`attempts`, 0) AS SIGNED) AS attempts,
    DATE_FORMAT(listed.`created_at`, '%Y-%m-%d %H:%i:%s.%f') AS created_at,
    (SELECT MAX(LEFT(shown.`payload`, ?)) FROM `outbox_event` AS shown WHERE shown.`event_id` = listed.`event_id`) AS payload, -- ? !by_id
-- ? by_id: listed.`payload` AS payload,
    (SELECT MAX(OCTET_LENGTH(measured.`payload`)) FROM `outbox_event` AS measured
        WHERE measured.`event_id` = listed.`event_id`) AS payload_bytes
-- ? aggregate_type: , CAST(listed.`aggregate_type` AS CHAR) AS aggregate_type
-- ? business_key: , CAST(listed.`business_key` AS CHAR) AS business_key
-- ? destination: , CAST(listed.`destination` AS CHAR) AS destination
-- ? last_error: , CAST(listed.`last_error` AS CHAR) AS last_error
-- ? last_outcome: , CAST(listed.`last_outcome` AS CHAR) AS last_outcome
FROM `outbox_event` AS listed
WHERE
    listed.`status` = 'DEAD' -- ? !by_id
-- ? by_id: listed.`event_id` = ?
-- ? by_event_type: AND listed.`event_type` = ?
-- ? by_destination: AND CASE WHEN
-- ? by_own_destination: listed.`destination` <> '' THEN listed.`destination` = ? WHEN
-- @row WHEN
-- ? by_destination: CONVERT(LEFT(COALESCE(listed.`event_type`, ''), ?) USING utf8mb4) COLLATE utf8mb4_bin = ? THEN ?
-- @end
-- ? by_destination: END
-- ? by_reason: AND LOCATE(?, listed.`last_error`) > 0
-- ? by_age: AND listed.`created_at` <= NOW(6) - INTERVAL ? MICROSECOND
ORDER BY listed.`available_at`, listed.`event_id`
LIMIT ?;
