-- Purpose: returns the NEW events that follow one event in its aggregate, so that a claim can postpone the due ones together.
-- Locks: none; ordered_defer_lock.sql locks them afterwards.
-- Index: the key on event_id, then `idx_aggregate` from that event up to LIMIT.
-- Why: the filter is a result column, so that LIMIT bounds the rows that are read.
SELECT follower."event_id" AS event_id,
    COALESCE(follower."available_at" <= @now, FALSE) AS is_due
FROM "outbox_event" AS earlier
JOIN "outbox_event" AS follower @force_index("idx_aggregate")
    ON @same_aggregate(follower, earlier) AND follower."status" = 'NEW' AND @precedes(earlier, follower)
WHERE earlier."event_id" = :id
ORDER BY @aggregate_order(follower)
LIMIT :limit;
