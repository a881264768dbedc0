-- Purpose: returns the next page of a replay's table scan, and whether each row matches the filter.
-- Locks: none.
-- Index: primary key, in order, or the unique key on `sequence`.
-- Guards: the scan reads every row once, so each page has the same cost and no row is replayed twice. `age` does not use
--   `sent_at`, which each replay renews while the consumers' markers keep their original timestamp.
SELECT
    `event_id` AS position, -- ? !sequence
-- ? sequence: CAST(`sequence` AS CHAR) AS position,
    `event_id` AS event_id,
    DATE_FORMAT(`created_at`, '%Y-%m-%d %H:%i:%s.%f') AS at, -- ? !sent_at
-- ? sent_at: DATE_FORMAT(COALESCE(`sent_at`, `created_at`), '%Y-%m-%d %H:%i:%s.%f') AS at,
    TIMESTAMPDIFF(SECOND, `created_at`, NOW(6)) AS age,
    COALESCE(`status` = 'SENT'
-- ? by_event_type: AND `event_type` = ?
-- ? by_destination: AND CASE WHEN
-- ? by_own_destination: `destination` <> '' THEN `destination` = ? WHEN
-- @row WHEN
-- ? by_destination: CONVERT(LEFT(COALESCE(`event_type`, ''), ?) USING utf8mb4) COLLATE utf8mb4_bin = ? THEN ?
-- @end
-- ? by_destination: END
-- ? by_aggregate: AND `aggregate_id` = ?
-- ? by_from: AND
-- ? by_from_sent: COALESCE(`sent_at`, `created_at`) >= CAST(? AS DATETIME(6))
-- ? by_from_created: `created_at` >= CAST(? AS DATETIME(6))
-- ? by_until: AND
-- ? by_until_sent: COALESCE(`sent_at`, `created_at`) <= CAST(? AS DATETIME(6))
-- ? by_until_created: `created_at` <= CAST(? AS DATETIME(6))
        , FALSE) AS chosen
FROM `outbox_event`
WHERE `event_id` IS NOT NULL
-- ? by_id: AND `event_id` IN (?)
-- ? after_sequence: AND `sequence` > ?
-- ? after_id: AND `event_id` > ?
ORDER BY
    `event_id` -- ? !sequence
-- ? sequence: `sequence`
LIMIT ?;
