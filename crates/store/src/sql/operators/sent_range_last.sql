-- Purpose: returns the position of the last SENT row up to a position, before the first round of a verification.
-- Locks: none.
-- Index: the SENT range of `idx_pending`, backwards.
SELECT @index_hint(listed, "idx_pending")
    "event_id" AS event_id,
    @cursor("available_at") AS due_at
FROM "outbox_event" AS listed
WHERE "status" = 'SENT'
    AND @is_between_positions
ORDER BY listed."available_at" DESC, listed."event_id" DESC
LIMIT 1;
