-- Purpose: the due rows, oldest first, as the claim will have counted them, with what decides how many of them it takes.
--   With `from` they begin at the place where the last claim ended: what lies before it is not read again.
-- Locks: the index entries and rows read, in (available_at, event_id) order; at most LIMIT of them.
-- Index: `idx_pending` (status, available_at, event_id), without a sort: a sort would lock every due row.
--   The hint makes MySQL read it even when statistics are missing or the table is small. Without such an index, and
--   on MariaDB, it is a comment. `from` reads it in two ranges: the rows due at the place's very time from its id on, and
--   the rows due later.
-- Guards: SKIP LOCKED, so that claimers and operators never wait for each other. NOW(6) is the database's clock in
--   the session's time zone, which is the producers'. `from` never begins later than ten seconds ago, so that rows that
--   commit late are not passed by; then the id does not count. Rows before the place are found without `from`, which is
--   done every now and then. The place's date is written and read by the database alone. Without an id nothing can be settled;
--   `doctor` reports such rows.
-- Why: short rows come whole, so that no statement reads them again; a long payload is only measured, since the claim may
--   leave it. Where MySQL sorts, for lack of the index, it would carry JSON payloads through the sort and fail on the
--   first large one (error 1038): there every payload is measured beside the query and read later.
--   SKIP LOCKED still reads each locked entry, and each entry of a claimed row that is not purged yet, at every
--   claim: behind 100,000 of them the statement took 24 ms and 60 ms instead of 1.5 ms (the handler counters do not show
--   it). One condition `available_at` >= ? AND (…) would be one range, with all rows due at that very time in it.
--   `status` = 'NEW' would let MariaDB look up all waiting rows by the status alone, from the oldest one again; it is
--   written where the status is an ENUM, which no server reads by a range.
--   An owner asks twice: for `ids` alone, out of the index and without locks, since the rows in its hands are still NEW; then
--   for the rows `listed`, by primary key and with a checksum of what an edit, a requeue or a settle would change. The
--   checksum covers every column that reaches the message. Its factors reveal values that were swapped between columns, and
--   NULL counts as 1 because the CRC32 of an empty text is 0.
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
