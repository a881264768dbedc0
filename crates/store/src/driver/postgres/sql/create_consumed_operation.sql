-- Purpose: the consumers' deduplication records (markers), whose content is compared by fingerprint. To compare by columns
--   instead, add your own before the first consumer runs, for example "user_id" BIGINT and "amount" INT.
-- Index: verification finds the markers of a push handler by their event ids, which are the ids of the pushes.
-- Why: keys compare byte by byte; see create_outbox_event.sql.
CREATE TABLE "consumed_operation" (
    "consumer_name" VARCHAR(64) COLLATE "C" NOT NULL,
    "business_key" VARCHAR(128) COLLATE "C" NOT NULL,
    "event_id" VARCHAR(255) COLLATE "C" NULL,
    "fingerprint" VARCHAR(64) COLLATE "C" NULL,
    "aggregate_version" BIGINT NULL,
    "comparison_version" INT NULL,
    "applied_at" TIMESTAMPTZ NOT NULL DEFAULT statement_timestamp(),
    PRIMARY KEY ("consumer_name", "business_key")
);
-- ? push_index: CREATE INDEX ON "consumed_operation" ("event_id");
