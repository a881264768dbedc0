-- Purpose: records a relay's heartbeat, valid for one lease.
-- Locks: the row.
-- Index: primary key.
INSERT INTO "consign_relay" ("outbox", "partition_count", "relay", "seen_until")
VALUES (:outbox, :partition_count, :relay, @after(@now, :lease))
@upsert("outbox", "partition_count", "relay") "seen_until" = @new("seen_until");
