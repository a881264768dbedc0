-- Purpose: records the first version that a consumer applies for each aggregate.
-- Locks: the new rows, in the given order. Waits if an open transaction has inserted the same key.
-- Guards: a plain INSERT, so that a duplicate key reveals a concurrent first version.
INSERT INTO `consign_progress` (`version`, `state`, `consumer_name`, `aggregate`, `updated_at`)
VALUES
-- @row
(?, ?, ?, ?, NOW(6))
-- @end
;
