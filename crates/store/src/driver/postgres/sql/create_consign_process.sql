-- Purpose: expiring entries that processes share: their heartbeats and health, and the lease for running reconciliation.
CREATE TABLE "consign_process" (
    "subject" VARCHAR(128) COLLATE "C" NOT NULL,
    "holder" VARCHAR(64) COLLATE "C" NOT NULL,
    "held_until" TIMESTAMPTZ NOT NULL,
    "facts" TEXT NOT NULL,
    PRIMARY KEY ("subject")
);
