-- Purpose: lists the relays with a live heartbeat.
-- Locks: none.
-- Index: primary key.
SELECT "relay" AS relay
FROM "consign_relay"
WHERE "outbox" = :outbox
    AND "partition_count" = :partition_count
    AND "seen_until" > @now;
