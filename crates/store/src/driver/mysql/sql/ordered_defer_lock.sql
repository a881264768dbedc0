-- Purpose: locks the rows that ordered_defer.sql will postpone, skipping any that are already locked.
-- Locks: rows by primary key ascending. It never waits, so two claims cannot deadlock.
-- Index: primary key.
-- Guards: `status` = 'NEW'.
SELECT `event_id` AS event_id
FROM `outbox_event`
WHERE `event_id` IN (?)
    AND `status` = 'NEW'
FOR UPDATE SKIP LOCKED;
