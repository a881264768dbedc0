-- Purpose: releases partitions that a relay holds.
-- Locks: rows by primary key ascending. During a rebalance they are already locked.
-- Index: primary key.
-- Guards: the relay's name, which is unique per process run, so that a partition taken over by another relay is kept.
UPDATE "consign_partition"
SET "relay" = NULL,
    "token" = NULL,
    "lease_until" = NULL
WHERE "outbox" = :outbox
    AND "partition_count" = :partition_count
    AND "relay" = :relay
    AND "partition_number" IN (:numbers);
