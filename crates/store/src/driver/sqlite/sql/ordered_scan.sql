-- Purpose: replaces ordered_page.sql (and with `chain`, ordered_chain.sql) on a table without `idx_aggregate`.
-- Locks: the write lock, held since BEGIN IMMEDIATE. The read-only check before a claim takes none.
-- Index: `idx_pending`. Every claim reads all unfinished rows, which `doctor` reports.
-- Guards: ids whose type differs from the column's are skipped because they cannot be updated. An event without an aggregate is
--   its own first event.
SELECT waiting."event_id" AS event_id,
    waiting.head AS head,
    waiting.held AS held,
    waiting.dead AS dead,
    CAST(ROUND((julianday(waiting."available_at") - julianday('now')) * 86400000.0) AS INTEGER) * 1000 AS wait_micros,
    (SELECT MAX(octet_length(measured."payload")) FROM "outbox_event" AS measured
        WHERE measured."event_id" = waiting."event_id") AS payload_bytes,
    CAST(COALESCE(waiting."attempts", 0) AS INTEGER) AS attempts,
    waiting."locked_until" IS NOT NULL AS swept -- ? !last_outcome
-- ? last_outcome: COALESCE(waiting."last_outcome" = 'swept', 0) AS swept
FROM (
    SELECT "event_id", "status", "attempts", "available_at", "aggregate_id"
-- ? aggregate_type: , "aggregate_type"
        , "locked_until" -- ? !last_outcome
-- ? last_outcome: , "last_outcome"
        , CASE WHEN "aggregate_id" IS NULL THEN "event_id"
            ELSE FIRST_VALUE("event_id") OVER (PARTITION BY "aggregate_id"
-- ? aggregate_type: , "aggregate_type"
                ORDER BY "status" <> 'NEW'
                    , "created_at", "event_id" -- ? !sequence
-- ? sequence: , "sequence"
            ) END AS head
        , ROW_NUMBER() OVER (PARTITION BY "aggregate_id"
-- ? aggregate_type: , "aggregate_type"
            ORDER BY "status" <> 'NEW'
                , "created_at", "event_id" -- ? !sequence
-- ? sequence: , "sequence"
        ) AS place
        , CASE WHEN "aggregate_id" IS NULL THEN 0
            ELSE MAX("status" = 'SENDING') OVER (PARTITION BY "aggregate_id"
-- ? aggregate_type: , "aggregate_type"
            ) END AS held
        , CASE WHEN "aggregate_id" IS NULL THEN 0
            ELSE MAX("status" = 'DEAD') OVER (PARTITION BY "aggregate_id"
-- ? aggregate_type: , "aggregate_type"
            ORDER BY
                "created_at", "event_id" -- ? !sequence
-- ? sequence: "sequence"
            ROWS UNBOUNDED PRECEDING) END AS dead
    FROM "outbox_event"
    WHERE "status" IN ('NEW', 'SENDING') -- ? !block
-- ? block: WHERE "status" IN ('NEW', 'SENDING', 'DEAD')
) AS waiting
WHERE waiting."status" = 'NEW'
    AND typeof(waiting."event_id") = 'text' -- ? !id_number !id_bytes
-- ? id_number: AND typeof(waiting."event_id") = 'integer'
-- ? id_bytes: AND typeof(waiting."event_id") = 'blob' AND length(waiting."event_id") = 16
    AND waiting."available_at" <= strftime('%Y-%m-%d %H:%M:%f000', 'now') -- ? !chain
-- ? chain: AND waiting.head IN (?) AND waiting.place <= ?
-- ? chain: ORDER BY waiting.head, waiting.place
ORDER BY waiting."available_at", waiting."event_id" -- ? !chain
LIMIT ? -- ? !chain
;
