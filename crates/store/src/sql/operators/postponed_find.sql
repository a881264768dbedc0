-- Purpose: returns an event if it waits for a retry, and not behind an earlier event.
-- Locks: none.
-- Index: the key on `event_id`.
SELECT "event_id" AS event_id
FROM "outbox_event" AS listed
WHERE "event_id" = :id
    AND @recheck("status" = 'NEW')
    AND "available_at" > @now
    AND NOT @is_wakeable(listed)
    AND @can_retry;
