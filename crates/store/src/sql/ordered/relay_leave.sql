-- Purpose: deletes the heartbeat of a relay that is stopping, and heartbeats that expired over a day ago.
-- Locks: the affected rows, by primary key. InnoDB also waits for the other heartbeats of the outbox.
-- Index: primary key.
DELETE FROM "consign_relay"
WHERE "outbox" = :outbox
    AND "partition_count" = :partition_count
    AND ("relay" = :relay OR "seen_until" < @before(@now, 86400000000));
