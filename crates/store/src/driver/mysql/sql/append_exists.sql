-- Purpose: checks whether an event that could not be inserted already exists.
-- Locks: the row, so that the producer's snapshot cannot hide it. The failed INSERT already holds this shared lock; upgrading
--   it would deadlock two producers that append the same event.
-- Index: primary key.
SELECT 1 AS found
FROM "outbox_event"
WHERE "event_id" = :event_id
@for_share;
