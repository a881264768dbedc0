-- Purpose: tells whether a relay has ever shared an outbox in ordered mode.
-- Locks: none.
-- Index: primary key.
-- Guards: the count of a leader's lease is 0.
SELECT 1 AS found
FROM "consign_partition"
WHERE "outbox" = :outbox
    AND "partition_count" > 0
LIMIT 1;
