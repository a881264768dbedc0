-- Purpose: expiring entries that processes share: their heartbeats and health, and the lease for running reconciliation.
-- Why: timestamps are UTC, because processes may use different session time zones.
CREATE TABLE IF NOT EXISTS "consign_process" (
    "subject" VARCHAR(128) NOT NULL,
    "holder" VARCHAR(64) NOT NULL,
    "held_until" TEXT NOT NULL,
    "facts" TEXT NOT NULL,
    PRIMARY KEY ("subject")
);
