-- Purpose: returns a page of the events that match an operator's filter, or the events with the given ids.
-- Locks: none.
-- Index: `idx_pending`, from the end of the previous page; with `by_id`, the key on `event_id`. See claim_select.sql about the
--   hint.
-- Guards: `bounded` ends the scan at the result of event_edge.sql, because a filter that matches nothing would read every row.
SELECT @index_hint(listed, "idx_pending") -- ? !by_id
-- ? by_id: SELECT
    @dead_event_columns,
    @printed("available_at") AS due_at,
    @cursor("available_at") AS due_cursor,
    @seconds_between("created_at", @now) AS age_seconds
FROM "outbox_event" AS listed
-- ? by_id: WHERE "event_id" IN (:ids)
WHERE @in_range AND @matches -- ? !by_id
-- ? bounded !newest: AND @seek(<, @timestamp(:edge_due_at), :edge_id)
-- ? bounded newest: AND @seek(>, @timestamp(:edge_due_at), :edge_id)
    @page_order
LIMIT :limit;
