-- Purpose: creates missing partition rows.
-- Locks: the new rows, in a fixed order. Relays that start together wait for each other here.
-- Index: primary key.
-- Why: duplicates are ignored, because it does not matter which relay creates a row.
INSERT INTO `consign_partition` (`outbox`, `partition_count`, `partition_number`) VALUES
-- @row
(?, ?, ?)
-- @end
ON DUPLICATE KEY UPDATE `partition_number` = VALUES(`partition_number`);
