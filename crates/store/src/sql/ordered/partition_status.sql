-- Purpose: counts the partitions per relay. Free partitions and expired leases are counted under NULL.
-- Locks: none.
-- Index: primary key.
SELECT CASE WHEN "lease_until" > @now THEN "relay" END AS holder,
    COUNT(*) AS partitions
FROM "consign_partition"
WHERE "outbox" = :outbox
    AND "partition_count" = :partition_count
GROUP BY holder
ORDER BY holder;
