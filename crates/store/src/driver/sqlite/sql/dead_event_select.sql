-- Purpose: lists DEAD events for operators, oldest first, by filter. With `by_id`, returns one event of any status.
-- Locks: none.
-- Index: the DEAD range of `idx_pending`, or the unique index on event_id for one event.
SELECT "event_id" AS event_id,
    CAST("status" AS TEXT) AS status,
    CAST("event_type" AS TEXT) AS event_type,
    CAST("aggregate_id" AS TEXT) AS aggregate_id,
    CAST(COALESCE("attempts", 0) AS INTEGER) AS attempts,
    substr(CAST("payload" AS BLOB), 1, ?) AS payload, -- ? !by_id
-- ? by_id: CAST("payload" AS BLOB) AS payload,
    octet_length("payload") AS payload_bytes,
    CAST("created_at" AS TEXT) AS created_at
-- ? aggregate_type:     , CAST("aggregate_type" AS TEXT) AS aggregate_type
-- ? business_key:     , CAST("business_key" AS TEXT) AS business_key
-- ? destination:     , CAST("destination" AS TEXT) AS destination
-- ? last_error:     , CAST("last_error" AS TEXT) AS last_error
-- ? last_outcome:     , CAST("last_outcome" AS TEXT) AS last_outcome
FROM "outbox_event"
WHERE
    "status" = 'DEAD' -- ? !by_id
-- ? by_id:     "event_id" = ?
-- ? by_event_type:     AND "event_type" = ?
-- ? by_destination:     AND CASE WHEN
-- ? by_own_destination:     "destination" <> '' THEN "destination" = ? WHEN
-- @row WHEN
-- ? by_destination:     substr(COALESCE("event_type", ''), 1, ?) = ? COLLATE BINARY THEN ?
-- @end
-- ? by_destination:     END
-- ? by_reason:     AND instr("last_error", ?) > 0
-- ? by_age:     AND "created_at" <= strftime('%Y-%m-%d %H:%M:%f000', 'now', ?)
ORDER BY "available_at", "event_id"
LIMIT ?;
