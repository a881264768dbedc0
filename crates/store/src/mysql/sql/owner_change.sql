-- Purpose: takes, renews or gives up the lease on an outbox, in one statement that commits by itself.
-- Locks: its row, for the statement.
-- Index: primary key.
-- Guards: the token, and whether the lease lasts, are as the caller knows them.
UPDATE `consign_partition`
SET `lease_until` = NOW(6) + INTERVAL ? MICROSECOND, `relay` = ?, `token` = ?
WHERE `outbox` = ? AND `partition_count` = 0 AND `partition_number` = 0
    AND `token` <=> ?
    AND COALESCE(`lease_until` > NOW(6), 0) = ?;
