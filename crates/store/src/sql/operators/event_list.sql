-- Purpose: returns a page of the events with one status, for operators.
-- Locks: none.
-- Index: `idx_pending`, from the end of the previous page. See claim_select.sql about the hint.
-- Why: the cursor is a timestamp and an id, because many events may share a timestamp.
SELECT @index_hint(listed, "idx_pending") listed."event_id" AS event_id,
    @text(listed."event_type") AS event_type,
    @text(listed."aggregate_id") AS aggregate_id,
    @integer(listed."attempts") AS attempts,
    @printed(listed."available_at") AS due_at,
    @seconds_between(listed."created_at", @now) AS age_seconds
-- ? last_error: , @text(listed."last_error") AS last_error
FROM "outbox_event" AS listed
WHERE listed."status" = @chosen_status
-- ? behind !newest: AND @seek(>, :due_at, :id)
-- ? behind newest: AND @seek(<, :due_at, :id)
ORDER BY listed."available_at", listed."event_id" -- ? !newest
-- ? newest: ORDER BY listed."available_at" DESC, listed."event_id" DESC
LIMIT :limit;
