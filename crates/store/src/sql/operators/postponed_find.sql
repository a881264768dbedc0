-- Purpose: returns an event if it waits for a retry.
-- Locks: none.
-- Index: the key on `event_id`.
SELECT "event_id" AS event_id
FROM "outbox_event"
WHERE "event_id" = :id
    AND @recheck("status" = 'NEW')
    AND "available_at" > @now
    AND @can_retry;
