-- Purpose: returns the due event at which the window of a claim's query ends, so that the query reads a bounded number of rows.
-- Locks: none.
-- Index: :depth entries of the pending index and one more, as a covering index. See claim_select.sql about the hint.
SELECT @index_hint(due, "idx_pending") due."event_id" AS event_id,
    @cursor(due."available_at") AS due_cursor,
    @micros_between(@now, due."available_at") AS wait_micros
FROM "outbox_event" AS due @ignore_order_index
WHERE due."status" = 'NEW'
    AND due."available_at" <= @now
    AND @usable_id(due."event_id")
    @in_window
ORDER BY @by_due_time(due)
LIMIT 1 OFFSET :depth;
