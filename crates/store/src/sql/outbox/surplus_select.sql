-- Purpose: locks the next events that were postponed for a slow destination, so that event_retry.sql can make them due.
-- Locks: the rows, without waiting.
-- Index: `idx_pending`, over the rows that are due :within the longest postponement.
SELECT @index_hint(listed, "idx_pending") listed."event_id" AS event_id
FROM "outbox_event" AS listed
WHERE "status" = 'NEW'
    AND "available_at" > @now
    AND "available_at" <= @after(@now, :within)
-- ? last_error: AND @textual("last_error") = :error
-- ? !last_error: AND FALSE
ORDER BY listed."available_at", listed."event_id"
LIMIT :limit
@skip_locked;
