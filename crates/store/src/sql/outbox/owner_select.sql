-- Purpose: returns the leader of an outbox. Its row has partition count 0, which ordered mode never uses.
-- Locks: none, so that a leader that hangs in a transaction cannot block a takeover.
-- Index: primary key.
-- Guards: this is the fencing check. Claims and settles run it after locking their rows, and a leader skips locked rows, so a
--   later leader cannot have any of those rows in flight.
SELECT "relay" AS relay, "token" AS token, COALESCE("lease_until" > @now, FALSE) AS live
FROM "consign_partition"
WHERE "outbox" = :outbox AND "partition_count" = 0 AND "partition_number" = 0;
