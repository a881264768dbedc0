-- Purpose: returns the events that follow one event in its aggregate, so that a claim can postpone the due ones together.
-- Locks: none; ordered_defer_lock.sql locks them afterwards.
-- Index: the key on event_id, then `idx_aggregate` from that event up to LIMIT.
-- Why: only that index can serve the row comparison; see @earliest in ordered_macros.sql. The filter is a result column, so that
--   LIMIT bounds the rows that are read.
SELECT follower.event_id AS event_id, follower.is_due AS is_due
FROM "outbox_event" AS earlier
CROSS JOIN LATERAL (
    SELECT entry."event_id" AS event_id,
        COALESCE(entry."status" = 'NEW' AND entry."available_at" <= @now AND @same_aggregate(entry, earlier), FALSE) AS is_due
    FROM "outbox_event" AS entry
    WHERE (entry."aggregate_id", entry."status", @aggregate_order(entry)) > (earlier."aggregate_id", 'NEW', @aggregate_order(earlier))
        AND entry."aggregate_id" <= earlier."aggregate_id"
    ORDER BY entry."aggregate_id", entry."status", @aggregate_order(entry)
    LIMIT :limit
) AS follower
WHERE earlier."event_id" = :id;
