-- Purpose: returns the rows that ordered_defer.sql will postpone, if they are still NEW.
-- Locks: the write lock, held since BEGIN IMMEDIATE.
-- Index: the unique index on event_id.
-- Guards: `status` = 'NEW'.
SELECT "event_id" AS event_id
FROM "outbox_event"
WHERE "event_id" IN (?)
    AND "status" = 'NEW';
