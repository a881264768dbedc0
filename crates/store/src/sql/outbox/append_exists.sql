-- Purpose: checks whether an event that could not be inserted already exists.
-- Locks: none.
-- Index: the key on the id.
SELECT 1 AS found
FROM "outbox_event"
WHERE "event_id" = :event_id;
