-- Purpose: returns the first SENT events between two positions, for continuous verification.
-- Locks: none.
-- Index: the SENT range of `idx_pending`, in order.
SELECT @index_hint(listed, "idx_pending") @walked_columns,
    @cursor("available_at") AS due_at
FROM "outbox_event" AS listed
WHERE "status" = 'SENT'
    AND @is_between_positions
ORDER BY listed."available_at", listed."event_id"
LIMIT :limit;
