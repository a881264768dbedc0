-- Purpose: creates missing partition rows.
-- Locks: the new rows, in a fixed order. Relays that start together wait for each other here.
-- Index: primary key.
-- Why: duplicates are ignored, because it does not matter which relay creates a row.
INSERT INTO "consign_partition" ("outbox", "partition_count", "partition_number") VALUES
-- @row
(:outbox, :partition_count, :numbers)
-- @end
@upsert("outbox", "partition_count", "partition_number") "partition_number" = @new("partition_number");
