-- Purpose: returns due events for an ordered claim, oldest first, each with its aggregate's first event and any blocker.
-- Locks: none; ordered_lock.sql locks the chosen rows afterwards.
-- Index: `idx_pending`, then a few `idx_aggregate` entries per row.
-- Guards: one statement, for one consistent snapshot. An event without an aggregate is its own first event.
SELECT due."event_id" AS event_id,
    COALESCE((@earliest_new(due, 1)), due."event_id") AS head,
    @has_sending_row(due) AS held,
    @is_behind_dead(due) AS dead,
    0 AS wait_micros,
    @size_of(due) AS payload_bytes,
    @attempt_history(due)
FROM (
    SELECT @index_hint(waiting, "idx_pending")
        "event_id", "aggregate_id", "attempts", "available_at", "created_at" @carried_size
-- ? aggregate_type: , "aggregate_type"
-- ? sequence: , "sequence"
-- ? last_outcome: , "last_outcome"
-- ? !last_outcome: , "locked_until"
    FROM "outbox_event" AS waiting
    WHERE "status" = 'NEW'
        AND "available_at" <= @now
        AND @usable_id("event_id")
        @own_partitions(waiting)
    ORDER BY "available_at", "event_id"
    LIMIT :limit
) AS due
ORDER BY due."available_at", due."event_id";
