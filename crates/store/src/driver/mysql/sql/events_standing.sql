-- Purpose: locks the listed events that still have the expected status. With `unlocked`, only checks which exist.
-- Locks: rows by primary key ascending, held until the operator's action commits.
-- Index: primary key.
-- Guards: `status`, so that an event that a relay has claimed in the meantime is skipped.
SELECT `event_id` AS event_id
FROM `outbox_event`
WHERE `event_id` IN (?)
    AND `status` = 'DEAD' -- ? dead
-- ? waiting_or_dead: AND `status` IN ('NEW', 'DEAD')
-- ? sent: AND `status` = 'SENT'
ORDER BY `event_id`
FOR UPDATE -- ? !unlocked
;
