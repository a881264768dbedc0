-- Purpose: renews a relay's partition leases.
-- Locks: rows by primary key ascending; they are already locked.
-- Index: primary key.
UPDATE "consign_partition"
SET "lease_until" = @after(@now, :lease)
WHERE "outbox" = :outbox
    AND "partition_count" = :partition_count
    AND "partition_number" IN (:numbers);
