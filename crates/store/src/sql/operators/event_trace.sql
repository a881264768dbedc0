-- Purpose: returns one event as a relay reads it, with its state, for `consign trace`.
-- Locks: none.
-- Index: the key on `event_id`.
SELECT "event_id" AS event_id,
    @bytes("payload") AS payload,
    @integer("attempts") AS attempts,
    @event_columns,
    @text("status") AS status,
    @printed("created_at") AS created_at,
    @printed("available_at") AS available_at,
    @printed("locked_until") AS locked_until
-- ? sent_at: , @printed("sent_at") AS sent_at
-- ? last_error: , @text("last_error") AS last_error
FROM "outbox_event" AS listed
WHERE "event_id" = :id;
