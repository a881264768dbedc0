-- Purpose: returns due events for an ordered claim, oldest first, each with its aggregate's first event and any blocker.
-- Locks: the write lock, held since BEGIN IMMEDIATE. The read-only check before a claim takes none.
-- Index: `idx_pending`, then a few `idx_aggregate` entries per row, where the first entry of a status is the earliest.
-- Guards: ids whose type differs from the column's are skipped because they cannot be updated. An event without an aggregate is
--   its own first event. DEAD rows are searched only if any exist.
SELECT due."event_id" AS event_id,
    COALESCE((SELECT earliest."event_id" FROM "outbox_event" AS earliest
        WHERE earliest."aggregate_id" = due."aggregate_id"
-- ? aggregate_type: AND earliest."aggregate_type" IS due."aggregate_type"
            AND earliest."status" = 'NEW'
        ORDER BY earliest."aggregate_id"
            , earliest."created_at", earliest."event_id" -- ? !sequence
-- ? sequence: , earliest."sequence"
        LIMIT 1), due."event_id") AS head,
    EXISTS (SELECT 1 FROM "outbox_event" AS sending
        WHERE sending."aggregate_id" = due."aggregate_id"
-- ? aggregate_type: AND sending."aggregate_type" IS due."aggregate_type"
            AND sending."status" = 'SENDING') AS held,
    0 AS dead, -- ? !block
-- ? block: EXISTS (SELECT 1 FROM "outbox_event" AS any_dead WHERE any_dead."status" = 'DEAD')
-- ? block: AND EXISTS (SELECT 1 FROM "outbox_event" AS dead
-- ? block: WHERE dead."aggregate_id" = due."aggregate_id" AND dead."status" = 'DEAD'
-- ? block_typed: AND dead."aggregate_type" IS due."aggregate_type"
-- ? block_sequence: AND dead."sequence" < due."sequence"
-- ? block_created: AND (COALESCE(dead."created_at", '1000-01-01'), dead."event_id")
-- ? block_created: < (COALESCE(due."created_at", '1000-01-01'), due."event_id")
-- ? block: ) AS dead,
    0 AS wait_micros,
    due.payload_bytes AS payload_bytes,
    CAST(COALESCE(due."attempts", 0) AS INTEGER) AS attempts,
    due."locked_until" IS NOT NULL AS swept -- ? !last_outcome
-- ? last_outcome: COALESCE(due."last_outcome" = 'swept', 0) AS swept
FROM (
    SELECT "event_id", octet_length("payload") AS payload_bytes, "aggregate_id", "attempts", "available_at", "created_at"
-- ? aggregate_type: , "aggregate_type"
-- ? sequence: , "sequence"
        , "locked_until" -- ? !last_outcome
-- ? last_outcome: , "last_outcome"
    FROM "outbox_event" AS waiting
    WHERE "status" = 'NEW'
        AND "available_at" <= strftime('%Y-%m-%d %H:%M:%f000', 'now')
        AND typeof("event_id") = 'text' -- ? !id_number !id_bytes
-- ? id_number: AND typeof("event_id") = 'integer'
-- ? id_bytes: AND typeof("event_id") = 'blob' AND length("event_id") = 16
    ORDER BY "available_at", "event_id"
    LIMIT ?
) AS due
ORDER BY due."available_at", due."event_id";
