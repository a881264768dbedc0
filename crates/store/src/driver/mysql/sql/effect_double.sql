-- Purpose: flags an HTTP call as executed twice if the provider returns a reference that differs from the recorded one.
-- Locks: the row.
-- Index: primary key.
-- Guards: a second reference that is already recorded is not flagged again, so an operator's resolution stays.
UPDATE `consign_effect_result` SET `doubled` = TRUE, -- ? !doubt
-- ? doubt: UPDATE `consign_effect_doubt` SET
    `second_reference` = ?
WHERE `event_id` = ? AND `outbox` = ?
    AND `outcome` = 'confirmed'
    AND ? NOT IN (`reference`, COALESCE(`second_reference`, `reference`));
