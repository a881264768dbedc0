-- Purpose: reads a page of the events that wait for the recovery of a route or a handler, for waiting_wake.sql.
-- Locks: none.
-- Index: `idx_pending`, from the end of the previous page, over the rows that are due :within the longest postponement.
SELECT @index_hint(listed, "idx_pending") listed."event_id" AS event_id,
    @cursor(listed."available_at") AS due_at,
-- ? sequence: @integer("sequence") AS place
-- ? !sequence: @epoch_micros("created_at") AS place
FROM "outbox_event" AS listed @ignore_order_index
WHERE "status" = 'NEW'
    AND listed."available_at" > @now
    AND listed."available_at" <= @after(@now, :within)
-- ? behind: AND @seek(>, @timestamp(:due_at), :id)
    AND @awaits_recovery
ORDER BY listed."available_at", listed."event_id"
LIMIT :limit;
