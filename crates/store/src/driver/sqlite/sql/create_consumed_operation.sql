-- Purpose: the consumers' deduplication records (markers), whose content is compared by fingerprint. To compare by columns
--   instead, add your own before the first consumer runs, for example "user_id" BIGINT and "amount" INT.
-- Index: verification finds the markers of a push handler by their event ids, which are the ids of the pushes.
--   Without the consumer's name in that index, SQLite prefers the primary key, and reads all of the consumer's markers.
-- Why: keys compare byte by byte; see create_outbox_event.sql. SQLite allows NULL in a primary key without NOT NULL.
CREATE TABLE "consumed_operation" (
    "consumer_name" VARCHAR(64) NOT NULL,
    "business_key" VARCHAR(128) NOT NULL,
    "event_id" VARCHAR(255) NULL,
    "fingerprint" CHAR(64) NULL,
    "aggregate_version" BIGINT NULL,
    "comparison_version" INT NULL,
    "applied_at" TEXT NOT NULL DEFAULT (strftime('%Y-%m-%d %H:%M:%f000', 'now')),
    PRIMARY KEY ("consumer_name", "business_key")
);
-- ? push_index: CREATE INDEX IF NOT EXISTS "idx_push" ON "consumed_operation" ("event_id", "consumer_name");
