-- Purpose: returns the payload of an already applied event, to store with a conflict.
-- Locks: none.
-- Index: the unique index on event_id.
SELECT substr(CAST("payload" AS BLOB), 1, ?) AS payload,
    octet_length("payload") AS payload_bytes
FROM "outbox_event"
WHERE "event_id" = ?;
