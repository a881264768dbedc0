-- Purpose: lists unsent events in their order, so that `status` and `trace` can name an event that holds back later ones.
-- Locks: none.
-- Index: at most LIMIT entries of `idx_pending`.
SELECT sampled."event_id" AS event_id,
    @text(sampled."aggregate_id") AS aggregate_id,
-- ? aggregate_type: @text(sampled."aggregate_type") AS aggregate_type,
-- ? !aggregate_type: NULL AS aggregate_type,
    sampled.consign_due_at AS due_at,
    sampled.consign_ready AS is_ready,
    sampled.consign_retried AS has_attempts,
    sampled.consign_error AS last_error,
    sampled.consign_receiver AS receiver,
    sampled.delay_micros AS delay_micros,
    sampled.age_micros AS age_micros
FROM (
    SELECT @index_hint(listed, "idx_pending")
        "event_id", "aggregate_id", "created_at",
-- ? aggregate_type: "aggregate_type",
-- ? sequence: "sequence",
        @printed("available_at") AS consign_due_at,
        @is_ready(listed) AS consign_ready,
        @has_attempts(listed) AS consign_retried,
        @last_error_of(listed) AS consign_error,
-- ? receiver: @integer(@receiver(listed)) AS consign_receiver,
-- ? !receiver: @integer(0) AS consign_receiver,
        @schedule_columns(listed),
        @is_scheduled(listed) AS consign_scheduled
    FROM "outbox_event" AS listed @ignore_order_index
    WHERE "status" IN ('NEW', 'SENDING')
    ORDER BY listed."status", listed."available_at", listed."event_id"
    LIMIT :limit
) AS sampled
WHERE NOT sampled.consign_scheduled
ORDER BY @aggregate_order(sampled);
