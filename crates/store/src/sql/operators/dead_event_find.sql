-- Purpose: returns one event of any status with its full payload, for an operator who inspects a dead letter.
-- Locks: none.
-- Index: the key on `event_id`.
SELECT @dead_event_columns,
    @bytes("payload") AS payload,
    @payload_size("payload") AS payload_bytes
FROM "outbox_event"
WHERE "event_id" = :id
LIMIT 1;
