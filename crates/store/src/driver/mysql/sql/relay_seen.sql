-- Purpose: records a relay's heartbeat, valid for one lease.
-- Locks: the row.
-- Index: primary key.
INSERT INTO `consign_relay` (`outbox`, `partition_count`, `relay`, `seen_until`)
VALUES (?, ?, ?, NOW(6) + INTERVAL ? MICROSECOND)
ON DUPLICATE KEY UPDATE `seen_until` = VALUES(`seen_until`);
