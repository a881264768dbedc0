-- Purpose: returns which of the listed events still exist. Their HTTP call results must not be purged.
-- Locks: none.
-- Index: the key on event_id.
SELECT "event_id" AS event_id
FROM "outbox_event"
WHERE "event_id" IN (:ids);
