-- Purpose: leases partitions to a relay under a new token.
-- Locks: rows by primary key ascending; they are already locked.
-- Index: primary key.
UPDATE "consign_partition"
SET "relay" = :relay,
    "token" = :token,
    "lease_until" = @after(@now, :lease)
WHERE "outbox" = :outbox
    AND "partition_count" = :partition_count
    AND "partition_number" IN (:numbers);
