-- Purpose: returns the listed events that still have the expected status. Without a status, only checks which exist.
-- Locks: the write lock, held until the operator's action commits.
-- Index: the unique index on event_id.
-- Guards: `status`, so that an event that a relay has claimed in the meantime is skipped.
SELECT "event_id" AS event_id
FROM "outbox_event"
WHERE "event_id" IN (?)
    AND "status" = 'DEAD' -- ? dead
-- ? waiting_or_dead: AND "status" IN ('NEW', 'DEAD')
-- ? sent: AND "status" = 'SENT'
ORDER BY "event_id";
