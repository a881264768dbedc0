-- Purpose: moves the result of an event, or its doubt, from a former name of its outbox to the current one.
-- Locks: its row.
-- Index: primary key.
UPDATE `consign_effect_result` -- ? !doubt
-- ? doubt: UPDATE `consign_effect_doubt`
SET `outbox` = ?
WHERE `event_id` = ? AND `outbox` = ?;
