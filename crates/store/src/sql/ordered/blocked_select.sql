-- Purpose: returns the aggregates whose NEW events are blocked, each with its first DEAD event. If the waiting events are
--   the `kept` rows of a source table, it returns every aggregate with a DEAD event, and source_waiting.sql counts them.
-- Locks: none.
-- Index: the DEAD range of `idx_pending`, then `idx_aggregate` per aggregate. Without that index, all NEW rows are read.
SELECT @text(dead."aggregate_id") AS aggregate_id,
    MAX(dead.events) AS dead,
    COUNT(waiting."aggregate_id") AS waiting,
    dead."event_id" AS event_id
-- ? aggregate_type: , @text(dead."aggregate_type") AS aggregate_type
FROM (
    SELECT "event_id", "aggregate_id", "created_at",
-- ? receiver: "event_type",
-- ? receiver destination: "destination",
-- ? aggregate_type: "aggregate_type",
        COALESCE("created_at", @undated) AS earliest, -- ? !sequence
-- ? sequence: "sequence" AS earliest,
        COUNT(*) OVER (@by_aggregate(listed)) AS events,
        ROW_NUMBER() OVER (@by_aggregate(listed) ORDER BY @aggregate_order(listed)) AS place
    FROM "outbox_event" AS listed
    WHERE @rarely ("status" = 'DEAD')
        AND "aggregate_id" IS NOT NULL
        AND @is_in_order(listed)
) AS dead
-- ? kept: LEFT
JOIN "outbox_event" AS waiting
    ON waiting."aggregate_id" = dead."aggregate_id"
        @and_same_order(waiting, dead)
        AND waiting."status" = 'NEW'
        AND NOT @is_scheduled(waiting)
        AND (@is_created_before_due(dead, waiting)
            OR waiting."created_at" >= dead.earliest -- ? !sequence
-- ? sequence: OR waiting."sequence" > dead.earliest
        )
WHERE dead.place = 1
GROUP BY dead."aggregate_id", dead."event_id"
-- ? aggregate_type: , dead."aggregate_type"
LIMIT :limit;
