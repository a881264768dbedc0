-- Purpose: returns the partitions that a relay still holds, with their tokens. This is the ordered claim's fencing check.
-- Locks: shared row locks until the claim commits, so that no partition changes relay during a claim.
-- Index: primary key.
-- Guards: lease expiry by the database's clock. The caller compares the tokens.
SELECT "partition_number" AS partition_number,
    "token" AS token
FROM "consign_partition"
WHERE "outbox" = :outbox
    AND "partition_count" = :partition_count
    AND "relay" = :relay
    AND "lease_until" > @now
ORDER BY "partition_number"
@for_share;
