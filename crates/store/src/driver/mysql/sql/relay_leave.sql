-- Purpose: deletes the heartbeat of a relay that is stopping, and heartbeats that expired over a day ago.
-- Locks: the affected rows, by primary key.
-- Index: primary key.
DELETE FROM `consign_relay`
WHERE `outbox` = ?
    AND `partition_count` = ?
    AND (`relay` = ? OR `seen_until` < NOW(6) - INTERVAL 1 DAY);
