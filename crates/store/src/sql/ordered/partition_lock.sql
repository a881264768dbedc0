-- Purpose: locks and returns all partitions of an outbox, for rebalancing.
-- Locks: the rows by primary key ascending, so that rebalances run one at a time.
-- Index: primary key.
SELECT "partition_number" AS partition_number,
    "relay" AS relay,
    "token" AS token,
    COALESCE("lease_until" > @now, FALSE) AS live
FROM "consign_partition"
WHERE "outbox" = :outbox
    AND "partition_count" = :partition_count
ORDER BY "partition_number"
@for_update;
