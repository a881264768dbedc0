-- Purpose: returns dead letters that would block their aggregates, for unordered_mark.sql.
-- Locks: none.
-- Index: the DEAD range of `idx_pending`.
SELECT @index_hint(dead, "idx_pending") "event_id" AS event_id
FROM "outbox_event" AS dead
WHERE @rarely ("status" = 'DEAD')
    AND "aggregate_id" IS NOT NULL
    AND @usable_id("event_id")
    AND @is_in_order(dead)
LIMIT :limit;
