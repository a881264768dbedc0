-- Purpose: returns the listed events that exist.
-- Locks: none.
-- Index: the key on `event_id`.
SELECT "event_id" AS event_id
FROM "outbox_event"
WHERE "event_id" IN (:ids);
