-- Purpose: lists DEAD events for operators, oldest first, by filter.
-- Locks: none.
-- Index: the DEAD range of `idx_pending`, in order. See claim_select.sql about the hint.
-- Why: the payload's prefix may be measured in characters, so the caller cuts it to bytes.
SELECT @index_hint(listed, "idx_pending")
    @dead_event_columns,
    @unsorted(@payload_prefix("payload", :payload_bytes)) AS payload,
    @unsorted(@payload_size("payload")) AS payload_bytes
FROM "outbox_event" AS listed
WHERE "status" = 'DEAD'
-- ? by_event_type: AND "event_type" = :event_type
-- ? by_destination: AND @has_destination
-- ? by_push route_key: AND @exact(@text("route_key")) = :push_key
-- ? by_push !route_key: AND FALSE
-- ? by_reason: AND @contains("last_error", :reason)
-- ? by_age: AND "created_at" <= @before(@now, :age)
ORDER BY listed."available_at", listed."event_id"
LIMIT :limit;
