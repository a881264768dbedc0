-- Purpose: returns the position of the last SENT row in `available_at` order, for continuous verification.
-- Locks: none.
-- Index: the end of the SENT range of `idx_pending`.
-- Guards: a row from the future would move the cursor past all the events that are sent before that time.
SELECT @index_hint(listed, "idx_pending")
    "event_id" AS event_id,
    @cursor("available_at") AS due_at
FROM "outbox_event" AS listed
WHERE "status" = 'SENT'
    AND @has_position
    AND "available_at" <= @now
ORDER BY listed."available_at" DESC, listed."event_id" DESC
LIMIT 1;
