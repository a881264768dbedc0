-- Purpose: the outbox table, with every optional column.
-- Why: SQLite's BINARY collation keeps Order:42, order:42 and 'order:42 ' distinct. Timestamps are UTC text with microseconds,
--   so they sort chronologically. The payload is declared BLOB, so it is stored unchanged; a JSON column would turn 1.10 into
--   1.1. `sequence` orders the events of an aggregate, and is the primary key because nothing else auto-increments in SQLite.
--   `consign_delay` is internal and never mapped; see settle_retry.sql. The retry table of a source table is `wide`.
CREATE TABLE "outbox_event" (
    "sequence" INTEGER PRIMARY KEY AUTOINCREMENT,
    "event_id" VARCHAR(64) NOT NULL, -- ? !wide
-- ? wide: "event_id" VARCHAR(255) NOT NULL,
    "aggregate_type" VARCHAR(64) NULL, -- ? !wide
-- ? wide: "aggregate_type" VARCHAR(255) NULL,
    "aggregate_id" VARCHAR(128) NULL, -- ? !wide
-- ? wide: "aggregate_id" VARCHAR(255) NULL,
    "aggregate_version" BIGINT NULL,
    "event_type" VARCHAR(64) NOT NULL, -- ? !wide
-- ? wide: "event_type" VARCHAR(255) NOT NULL,
    "business_key" VARCHAR(128) NULL,
    "payload" BLOB NULL,
    "headers" TEXT NULL,
    "destination" VARCHAR(64) NULL,
    "route_key" VARCHAR(255) NULL,
    "status" VARCHAR(16) NOT NULL DEFAULT 'NEW', -- ? !long_words
-- ? long_words: "status" VARCHAR(64) NOT NULL DEFAULT 'NEW',
    "attempts" INT NOT NULL DEFAULT 0,
    "available_at" TEXT NOT NULL DEFAULT (strftime('%Y-%m-%d %H:%M:%f000', 'now')),
    "lease_token" VARCHAR(64) NULL,
    "locked_until" TEXT NULL,
    "last_outcome" VARCHAR(16) NULL,
    "last_error" VARCHAR(1024) NULL,
    "created_at" TEXT NOT NULL DEFAULT (strftime('%Y-%m-%d %H:%M:%f000', 'now')),
    "sent_at" TEXT NULL,
    consign_delay BIGINT NULL,
    UNIQUE ("event_id")
);
CREATE INDEX "idx_pending" ON "outbox_event" ("status", "available_at", "event_id");
-- ? ordered: CREATE INDEX "idx_aggregate" ON "outbox_event" ("aggregate_id", "status", "sequence", "aggregate_type");
