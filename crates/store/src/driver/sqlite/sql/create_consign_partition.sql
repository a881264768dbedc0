-- Purpose: the lease of the relay that publishes a source table. Ordered mode needs no partitions in a file.
CREATE TABLE "consign_partition" (
    "outbox" VARCHAR(160) NOT NULL,
    "partition_count" INT NOT NULL,
    "partition_number" INT NOT NULL,
    "relay" VARCHAR(160) NULL,
    "token" VARCHAR(32) NULL,
    "lease_until" TEXT NULL,
    PRIMARY KEY ("outbox", "partition_count", "partition_number")
);
