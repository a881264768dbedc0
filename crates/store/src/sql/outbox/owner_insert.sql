-- Purpose: creates the row of the leader's lease on an outbox, unless it exists.
-- Locks: the row; see owner_change.sql.
-- Index: primary key.
INSERT INTO "consign_partition" ("outbox", "partition_count", "partition_number")
VALUES (:outbox, 0, 0)
@upsert("outbox", "partition_count", "partition_number") "partition_number" = 0
@limit_idle_time;
