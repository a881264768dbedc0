-- Purpose: returns the payload of an already applied event, truncated, to store with a conflict.
-- Locks: none.
-- Index: primary key.
SELECT LEFT(`payload`, ?) AS payload,
    OCTET_LENGTH(`payload`) AS payload_bytes
FROM `outbox_event`
WHERE `event_id` = ?;
