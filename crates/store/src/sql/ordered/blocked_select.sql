-- Purpose: returns the aggregates whose NEW events are blocked by an earlier DEAD event. If the waiting events are
--   the `kept` rows of a source table, it returns every aggregate with a DEAD event, and source_waiting.sql counts them.
-- Locks: none.
-- Index: the DEAD range of `idx_pending`, then `idx_aggregate` per aggregate. Without that index, all NEW rows are read.
SELECT @text(dead."aggregate_id") AS aggregate_id,
    MAX(dead.events) AS dead,
    COUNT(waiting."aggregate_id") AS waiting
-- ? aggregate_type: , @text(dead."aggregate_type") AS aggregate_type
FROM (
    SELECT "aggregate_id", COUNT(*) AS events
-- ? aggregate_type: , "aggregate_type"
        , MIN(COALESCE("created_at", @undated)) AS earliest -- ? !sequence
-- ? sequence: , MIN("sequence") AS earliest
    FROM "outbox_event"
    WHERE @rarely ("status" = 'DEAD')
        AND "aggregate_id" IS NOT NULL
    GROUP BY "aggregate_id"
-- ? aggregate_type: , "aggregate_type"
) AS dead
-- ? kept: LEFT
JOIN "outbox_event" AS waiting
    ON waiting."aggregate_id" = dead."aggregate_id"
-- ? aggregate_type: AND @same(waiting."aggregate_type", dead."aggregate_type")
        AND waiting."status" = 'NEW'
        AND waiting."created_at" >= dead.earliest -- ? !sequence
-- ? sequence: AND waiting."sequence" > dead.earliest
GROUP BY dead."aggregate_id"
-- ? aggregate_type: , dead."aggregate_type"
LIMIT :limit;
