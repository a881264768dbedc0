-- Purpose: returns the payload of an already applied event, truncated, to store with a conflict.
-- Locks: none.
-- Index: the unique key on "event_id".
SELECT @payload_size("payload") AS payload_bytes,
-- ? json: @left(@bytes(@text("payload")), :bytes_max) AS payload
-- ? !json: @left(@bytes("payload"), :bytes_max) AS payload
FROM "outbox_event"
WHERE "event_id" = :event_id;
