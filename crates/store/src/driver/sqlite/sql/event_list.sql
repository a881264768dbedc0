-- Purpose: returns a page of the events with one status, for operators.
-- Locks: none.
-- Index: `idx_pending`, from the end of the previous page.
-- Why: the cursor is a timestamp and an id, because many events may share a timestamp.
SELECT listed."event_id" AS event_id,
    CAST(listed."event_type" AS TEXT) AS event_type,
    CAST(listed."aggregate_id" AS TEXT) AS aggregate_id,
    CAST(listed."attempts" AS INTEGER) AS attempts,
    CAST(listed."available_at" AS TEXT) AS due_at,
    CAST((julianday('now') - julianday(listed."created_at")) * 86400 AS INTEGER) AS age_seconds
-- ? last_error: , CAST(listed."last_error" AS TEXT) AS last_error
FROM "outbox_event" AS listed
WHERE listed."status" = ?
-- ? behind !newest: AND listed."available_at" >= ? AND (listed."available_at", listed."event_id") > (?, ?)
-- ? behind newest: AND listed."available_at" <= ? AND (listed."available_at", listed."event_id") < (?, ?)
ORDER BY listed."available_at", listed."event_id" -- ? !newest
-- ? newest: ORDER BY listed."available_at" DESC, listed."event_id" DESC
LIMIT ?;
