-- Purpose: inserts the deduplication records before any business write. The unique key lets only one transaction win.
-- Locks: the new rows, in the given order. Waits if an open transaction has inserted the same key.
-- Guards: a plain INSERT, because IGNORE or ON DUPLICATE KEY would hide whether a key was new.
INSERT INTO `consumed_operation` (
    `consumer_name`,
    `business_key`
-- ? event_id: , `event_id`
-- ? applied_at: , `applied_at`
-- ? aggregate_version: , `aggregate_version`
-- ? comparison_version: , `comparison_version`
-- * comparison: , `comparison`
)
VALUES
-- @row
(
    ?,
    ?
-- ? event_id: , ?
-- ? applied_at: , NOW(6)
-- ? aggregate_version: , ?
-- ? comparison_version: , ?
-- * comparison: , ?
)
-- @end
;
