-- Purpose: counts the partitions per relay. Free partitions and expired leases are counted under NULL.
-- Locks: none.
-- Index: primary key.
SELECT CASE WHEN `lease_until` > NOW(6) THEN `relay` END AS holder,
    COUNT(*) AS partitions
FROM `consign_partition`
WHERE `outbox` = ?
    AND `partition_count` = ?
GROUP BY holder
ORDER BY holder;
