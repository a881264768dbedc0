-- Purpose: inserts events into the outbox, inside the producer's transaction.
-- Locks: the new rows, in the order of the producer's events.
-- Why: timestamps are converted from UTC to the relay's time zone (the configured zone, else the server's), regardless of the
--   producer's session. If the server does not know that zone, the session's zone is used.
INSERT INTO `outbox_event` (
    `event_id`,
    `aggregate_id`,
    `event_type`,
    `payload`,
    `status`,
    `attempts`,
    `available_at`,
    `created_at`
-- ? aggregate_type: , `aggregate_type`
-- ? aggregate_version: , `aggregate_version`
-- ? business_key: , `business_key`
-- ? headers: , `headers`
-- ? destination: , `destination`
-- ? route_key: , `route_key`
)
VALUES
-- @row
(
    ?,
    ?,
    ?,
    ?,
    'NEW',
    0,
    COALESCE(CONVERT_TZ(UTC_TIMESTAMP(6), '+00:00', COALESCE(?, @@GLOBAL.time_zone)), NOW(6))
        + INTERVAL ? MICROSECOND,
    COALESCE(CONVERT_TZ(UTC_TIMESTAMP(6), '+00:00', COALESCE(?, @@GLOBAL.time_zone)), NOW(6))
-- ? aggregate_type: , ?
-- ? aggregate_version: , ?
-- ? business_key: , ?
-- ? headers: , ?
-- ? destination: , ?
-- ? route_key: , ?
)
-- @end
;
