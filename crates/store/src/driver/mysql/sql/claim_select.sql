-- Purpose: selects and locks due events for a claim, oldest first. With `from`, resumes where the last claim ended.
-- Locks: the index entries and rows read, in (available_at, event_id) order; at most LIMIT of them.
-- Index: `idx_pending` (status, available_at, event_id), without a sort, which would lock every due row. The hint makes MySQL
--   use it despite missing statistics; it is ignored on MariaDB or if the index is absent. `from` reads two ranges (same time
--   and later id, then later times), because one >= range would reread all rows due at that time.
-- Guards: SKIP LOCKED, so that relays and operators never wait for each other. NOW(6) uses the session's time zone, which is
--   the producers'. `from` starts at least ten seconds in the past to catch late commits, and an occasional claim without
--   `from` finds anything older. Only the database interprets that position's timestamp. Rows without an id are skipped because
--   they cannot be updated; `doctor` reports them.
-- Why: short payloads are returned to save a second query. Long ones are only measured, since the claim may skip them. Without
--   the index, a sort of large JSON values fails (error 1038), so a subquery measures every payload instead.
--   `from` exists because SKIP LOCKED still reads locked and not yet purged index entries: behind 100,000 of them, a claim took
--   24 ms and 60 ms instead of 1.5 ms (handler counters do not show this). It compares `status` by range, or MariaDB would scan
--   from the oldest NEW row; an ENUM needs equality, since it has no range scans.
--   In exclusive mode, in-flight rows stay NEW. The leader first reads `ids` from the index without locks, then the `listed`
--   rows with a checksum that detects edits, requeues and settles. It covers every column of the message. Its factors detect
--   values swapped between columns, and NULL counts as 1 because the CRC32 of an empty text is 0.
SELECT /*+ INDEX(due `idx_pending`) */ -- ? !listed
-- ? listed: SELECT
    due.`event_id` AS event_id
    , CAST(LEAST(COALESCE(due.`attempts`, 0) + 1, 2147483647) AS SIGNED) AS attempts -- ? !ids
    , due.`locked_until` IS NOT NULL AS swept -- ? !last_outcome !ids
-- ? last_outcome !ids: , COALESCE(due.`last_outcome` = 'swept', 0) AS swept
    , DATE_FORMAT(due.`available_at`, '%Y-%m-%d %H:%i:%s.%f') AS place
    , (SELECT MAX(OCTET_LENGTH(measured.`payload`)) FROM `outbox_event` AS measured -- ? !whole !ids
        WHERE measured.`event_id` = due.`event_id`) AS payload_bytes -- ? !whole !ids
-- ? delay !ids: , COALESCE(due.consign_delay, IF(due.`last_outcome` IS NULL,
-- ? delay !ids:     GREATEST(TIMESTAMPDIFF(MICROSECOND, due.`created_at`, due.`available_at`), 0), 0), 0) AS delay_micros
-- ? whole json: , IF(JSON_STORAGE_SIZE(due.`payload`) <= 4096, NULL, OCTET_LENGTH(due.`payload`)) AS payload_bytes
-- ? whole json: , IF(JSON_STORAGE_SIZE(due.`payload`) <= 4096, due.`payload`, NULL) AS payload
-- ? whole !json: , IF(OCTET_LENGTH(due.`payload`) <= 4096, NULL, OCTET_LENGTH(due.`payload`)) AS payload_bytes
-- ? whole !json: , IF(OCTET_LENGTH(due.`payload`) <= 4096, due.`payload`, NULL) AS payload
-- ? whole: , CAST(due.`aggregate_id` AS CHAR) AS aggregate_id
-- ? whole: , due.`event_type` AS event_type
-- ? whole: , CAST(NULLIF(UNIX_TIMESTAMP(due.`created_at`), 0) * 1000000 AS SIGNED) AS created_at_micros
-- ? whole: , TIMESTAMPDIFF(MICROSECOND, due.`created_at`, NOW(6)) AS age_micros
-- ? whole aggregate_type: , due.`aggregate_type` AS aggregate_type
-- ? whole aggregate_version: , CAST(due.`aggregate_version` AS SIGNED) AS aggregate_version
-- ? whole destination: , due.`destination` AS destination
-- ? whole route_key: , due.`route_key` AS route_key
-- ? whole headers: , due.`headers` AS headers
-- ? whole business_key: , due.`business_key` AS business_key
-- ? whole last_outcome: , due.`last_outcome` IS NOT NULL AS repeated
-- ? listed: , CAST(CRC32(`event_id`) + CRC32(CONCAT_WS(' ', `available_at`, `attempts`, `created_at`))
-- ? listed business_key:     + 2 * COALESCE(CRC32(`business_key`), 1)
-- ? listed destination:     + 3 * COALESCE(CRC32(`destination`), 1)
-- ? listed route_key:     + 5 * COALESCE(CRC32(`route_key`), 1)
-- ? listed headers:     + 7 * COALESCE(CRC32(`headers`), 1)
-- ? listed aggregate_type:     + 11 * COALESCE(CRC32(`aggregate_type`), 1)
-- ? listed aggregate_version:     + 13 * COALESCE(CRC32(`aggregate_version`), 1)
-- ? listed:     + 17 * COALESCE(CRC32(`aggregate_id`), 1)
-- ? listed:     + 19 * COALESCE(CRC32(`event_type`), 1) + 23 * COALESCE(CRC32(`payload`), 1) AS SIGNED) AS checksum
FROM `outbox_event` AS due
WHERE due.`status` = 'NEW' -- ? !from
    AND due.`available_at` <= NOW(6) -- ? !from
-- ? from !enum_status: WHERE due.`status` >= 'NEW' AND due.`status` <= 'NEW'
-- ? from enum_status: WHERE due.`status` = 'NEW'
-- ? from: AND ((due.`available_at` = LEAST(CAST(? AS DATETIME(6)), NOW(6) - INTERVAL 10 SECOND)
-- ? from !id_number !id_uuid:         AND due.`event_id` >= IF(CAST(? AS DATETIME(6)) <= NOW(6) - INTERVAL 10 SECOND, ?, ''))
-- ? from id_number:         AND due.`event_id` >= IF(CAST(? AS DATETIME(6)) <= NOW(6) - INTERVAL 10 SECOND, ?, 0))
-- ? from id_uuid:         AND due.`event_id` >= IF(CAST(? AS DATETIME(6)) <= NOW(6) - INTERVAL 10 SECOND, ?,
-- ? from id_uuid:             '00000000-0000-0000-0000-000000000000'))
-- ? from:     OR (due.`available_at` > LEAST(CAST(? AS DATETIME(6)), NOW(6) - INTERVAL 10 SECOND)
-- ? from:         AND due.`available_at` <= NOW(6)))
    AND due.`event_id` IS NOT NULL
-- ? listed: AND due.`event_id` IN (?)
ORDER BY due.`available_at`, due.`event_id` -- ? !from !listed
-- ? from: ORDER BY due.`status`, due.`available_at`, due.`event_id`
LIMIT ? -- ? !listed
FOR UPDATE SKIP LOCKED -- ? !ids
;
