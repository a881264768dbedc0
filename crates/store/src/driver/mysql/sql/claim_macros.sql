-- Purpose: MySQL's and MariaDB's spellings of the claim macros.

-- Two ranges are read (same time and later id, then later times), because one >= range would reread all rows due at that time.
-- `status` is compared by range, or MariaDB would scan from the oldest NEW row. An ENUM needs equality, since it has no range
-- scans.

-- @define is_due_from_bookmark
-- ? !enum_status: due."status" >= 'NEW' AND due."status" <= 'NEW'
-- ? enum_status: due."status" = 'NEW'
    AND ((due."available_at" = LEAST(@timestamp(:place), NOW(6) - INTERVAL 10 SECOND)
            AND due."event_id" >= IF(@timestamp(:place) <= NOW(6) - INTERVAL 10 SECOND, :event_id, @lowest_id))
        OR (due."available_at" > LEAST(@timestamp(:place), NOW(6) - INTERVAL 10 SECOND)
            AND due."available_at" <= NOW(6)))
    AND @usable_id(due."event_id")
-- @define lowest_id
-- ? !id_number !id_uuid: ''
-- ? id_number: 0
-- ? id_uuid: '00000000-0000-0000-0000-000000000000'

-- Without the index, a sort of large JSON values fails (error 1038), so a subquery measures the payload.

-- @define measured_payload
(SELECT MAX(OCTET_LENGTH(measured."payload")) FROM "outbox_event" AS measured WHERE measured."event_id" = due."event_id")

-- The factors detect values swapped between columns. NULL counts as 1, because the CRC32 of an empty text is 0.

-- @define checksum
CRC32("event_id") + CRC32(CONCAT_WS(' ', "available_at", "attempts", "created_at"))
-- ? business_key: + 2 * COALESCE(CRC32("business_key"), 1)
-- ? destination: + 3 * COALESCE(CRC32("destination"), 1)
-- ? route_key: + 5 * COALESCE(CRC32("route_key"), 1)
-- ? headers: + 7 * COALESCE(CRC32("headers"), 1)
-- ? aggregate_type: + 11 * COALESCE(CRC32("aggregate_type"), 1)
-- ? aggregate_version: + 13 * COALESCE(CRC32("aggregate_version"), 1)
    + 17 * COALESCE(CRC32("aggregate_id"), 1)
    + 19 * COALESCE(CRC32("event_type"), 1) + 23 * COALESCE(CRC32("payload"), 1)

-- The configured zone, else the server's. If the server does not know that zone, the session's zone is used.

-- @define relay_now(column)
COALESCE(CONVERT_TZ(UTC_TIMESTAMP(6), '+00:00', COALESCE(:time_zone, @@GLOBAL.time_zone)), NOW(6))
