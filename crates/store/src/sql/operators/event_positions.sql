-- Purpose: returns the sequence of each listed event, whatever its status, to tell which events follow a dead one.
-- Locks: none.
-- Index: the key on `event_id`.
SELECT @replay_position AS position,
    "event_id" AS event_id
FROM "outbox_event" AS listed
WHERE "event_id" IN (:ids);
