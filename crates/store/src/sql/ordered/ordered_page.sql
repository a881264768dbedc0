-- Purpose: returns due events for an ordered claim, oldest first, each with its aggregate's first event and any blocker.
-- Locks: none; ordered_lock.sql locks the chosen rows afterwards.
-- Index: `idx_pending`, then a few `idx_aggregate` entries per row.
-- Guards: one statement, for one consistent snapshot. An event without an aggregate is its own first event.
SELECT due."event_id" AS event_id,
    COALESCE((@head_of(due)), due."event_id") AS head,
    @has_sending_row(due) AS held,
    @is_behind_dead(due) AS dead,
    @micros_between(@now, due."available_at") AS wait_micros,
    @size_of(due) AS payload_bytes,
    @attempt_history(due),
    NULL AS last_error,
    due.lane AS lane,
    due.marked AS marked,
    @schedule_columns(due)
FROM (@due_page) AS due
ORDER BY @by_due_time(due);
