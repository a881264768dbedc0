-- Purpose: the heartbeats of the relays that share an ordered outbox, from which each computes its share of partitions.
CREATE TABLE "consign_relay" (
    "outbox" VARCHAR(160) COLLATE "C" NOT NULL,
    "partition_count" INT NOT NULL,
    "relay" VARCHAR(160) COLLATE "C" NOT NULL,
    "seen_until" TIMESTAMPTZ NOT NULL,
    PRIMARY KEY ("outbox", "partition_count", "relay")
);
