-- Purpose: locks NEW rows without reading them, as for ordered_defer.sql, and skips any that are already locked.
-- Locks: the rows. It never waits, so two claims cannot deadlock.
-- Index: the key on event_id.
-- Guards: `status` = 'NEW'.
SELECT "event_id" AS event_id
FROM "outbox_event"
WHERE "event_id" IN (:ids)
    AND @recheck("status" = 'NEW')
@skip_locked;
