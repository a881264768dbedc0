-- Purpose: returns the last row up to a position that is yet to be sent, and the number of such rows.
-- Locks: none.
-- Index: two ranges of `idx_pending`. Only the rows that a later one has overtaken are sorted.
SELECT @index_hint(listed, "idx_pending")
    "event_id" AS event_id,
    @cursor("available_at") AS due_at,
    COUNT(*) OVER () AS unsent
FROM "outbox_event" AS listed
WHERE @rarely ("status" IN ('NEW', 'SENDING'))
    AND @is_between_positions
ORDER BY listed."available_at" DESC, listed."event_id" DESC
LIMIT 1;
