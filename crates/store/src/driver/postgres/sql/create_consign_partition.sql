-- Purpose: the partition leases of ordered mode: one row per partition of each outbox, naming the relay that holds it.
-- Why: relays with different partition counts, as during a config rollout, use different rows. That is safe, because partitions
--   only distribute the work; ordering does not depend on them.
CREATE TABLE "consign_partition" (
    "outbox" VARCHAR(160) COLLATE "C" NOT NULL,
    "partition_count" INT NOT NULL,
    "partition_number" INT NOT NULL,
    "relay" VARCHAR(160) COLLATE "C" NULL,
    "token" VARCHAR(32) COLLATE "C" NULL,
    "lease_until" TIMESTAMPTZ NULL,
    PRIMARY KEY ("outbox", "partition_count", "partition_number")
);
