-- Purpose: deletes the HTTP call results, or the in-doubt records, of the listed events.
-- Locks: the rows, by primary key ascending.
-- Index: primary key.
DELETE FROM `consign_effect_result` -- ? !doubt
-- ? doubt: DELETE FROM `consign_effect_doubt`
WHERE `event_id` IN (?) AND `outbox` = ?;
