-- Purpose: acquires, renews or releases the leader's lease on an outbox (exclusive mode).
-- Locks: the row, which a relay that hangs must not keep: it commits at once, or else @limit_idle_time ends its transaction.
-- Index: primary key.
-- Guards: compare-and-set: the token, and whether the lease is live, must be what the caller last read.
UPDATE "consign_partition"
SET "lease_until" = @after(@now, :lease), "relay" = :relay, "token" = :token
WHERE "outbox" = :outbox AND "partition_count" = 0 AND "partition_number" = 0
    AND @same("token", :known_token)
    AND COALESCE("lease_until" > @now, FALSE) = :known_live
@limit_idle_time;
