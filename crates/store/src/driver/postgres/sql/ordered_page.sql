-- Purpose: returns due events for an ordered claim, oldest first, each with its aggregate's first event and any blocker.
-- Locks: none; ordered_lock.sql locks the chosen rows afterwards.
-- Index: `idx_pending`, then a few `idx_aggregate` entries per aggregate.
-- Guards: one statement, for one consistent snapshot. An event without an aggregate is its own first event.
-- Why: beside a long transaction, each lookup steps over all old versions of its aggregate's rows. So only one row of an
--   aggregate makes the lookups. The others need no `dead`, because the claim reads the chain of such an aggregate.
--   FIRST_VALUE would repeat the lookup for each row.
SELECT due."event_id" AS event_id,
    COALESCE((array_agg((@head_of(due))) FILTER (WHERE due.looks_up) OVER (@by_aggregate(due)))[1], due."event_id") AS head,
    bool_or(@has_sending_row(due)) FILTER (WHERE due.looks_up) OVER (@by_aggregate(due)) AS held,
    CASE WHEN due.looks_up THEN @is_behind_dead(due) END AS dead,
    @micros_between(@now, due."available_at") AS wait_micros,
    @size_of(due) AS payload_bytes,
    @attempt_history(due),
    NULL AS last_error,
    due.lane AS lane,
    due.marked AS marked,
    @schedule_columns(due)
FROM (
    SELECT *, "aggregate_id" IS NOT NULL AND ROW_NUMBER() OVER (@by_aggregate(page)) = 1 AS looks_up FROM (@due_page) AS page
) AS due
ORDER BY @by_due_time(due);
