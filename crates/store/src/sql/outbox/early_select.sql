-- Purpose: locks the next retries of an HTTP destination that may start early, so that event_retry.sql can make them due.
-- Locks: the rows, without waiting.
-- Index: `idx_pending`, over the rows that are due :within the longest backoff.
SELECT @index_hint(listed, "idx_pending") listed."event_id" AS event_id
FROM "outbox_event" AS listed @ignore_order_index
WHERE "status" = 'NEW'
    AND "available_at" > @now
    AND "available_at" <= @after(@now, :within)
    AND @awaits_recovery
    AND NOT COALESCE(@exact_bytes(@text("event_type")) IN (:types), FALSE)
ORDER BY listed."available_at", listed."event_id"
LIMIT :limit
@skip_locked;
