-- Purpose: after a settle changed too few rows, shows which rows the claim still holds. With `shared`, checks whether an event
--   whose INSERT failed already exists.
-- Locks: rows by primary key ascending, until the transaction ends, so that the result stays true. A producer already holds the
--   shared lock; upgrading it would deadlock two producers that append the same event.
-- Index: primary key.
SELECT `event_id` AS event_id,
    CAST(`status` AS CHAR) AS status,
    `lease_token` AS lease_token
-- ? last_outcome: , `last_outcome` AS last_outcome
FROM `outbox_event`
WHERE `event_id` IN (?)
ORDER BY `event_id`
FOR UPDATE -- ? !shared
-- ? shared: LOCK IN SHARE MODE
;
