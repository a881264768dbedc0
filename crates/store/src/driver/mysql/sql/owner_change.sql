-- Purpose: acquires, renews or releases the leader's lease on an outbox (exclusive mode), in one autocommit statement.
-- Locks: the row, for the statement.
-- Index: primary key.
-- Guards: compare-and-set: the token, and whether the lease is live, must be what the caller last read.
UPDATE `consign_partition`
SET `lease_until` = NOW(6) + INTERVAL ? MICROSECOND, `relay` = ?, `token` = ?
WHERE `outbox` = ? AND `partition_count` = 0 AND `partition_number` = 0
    AND `token` <=> ?
    AND COALESCE(`lease_until` > NOW(6), 0) = ?;
