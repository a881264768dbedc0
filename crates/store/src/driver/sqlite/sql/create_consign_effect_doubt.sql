-- Purpose: in-doubt HTTP calls. A row is committed before the request is sent, and deleted when its result is recorded.
-- Why: if `doubtful_since` is NULL, the call is not in doubt: it was rejected, or an operator assigned a new key. The columns
--   from `outcome` on store a late response. Timestamps are UTC, which has no ambiguous hours. `digest` identifies the
--   request's content, and is NULL in rows from data format 2.
CREATE TABLE IF NOT EXISTS "consign_effect_doubt" (
    "event_id" VARCHAR(255) NOT NULL,
    "outbox" VARCHAR(160) NOT NULL,
    "destination" VARCHAR(64) NOT NULL,
    "effect_key" VARCHAR(36) NULL,
    "token" VARCHAR(32) NULL,
    "doubtful_since" TEXT NULL,
    "quiet_since" TEXT NULL,
    "outcome" VARCHAR(16) NULL,
    "learnt_by" VARCHAR(8) NULL,
    "status" SMALLINT NULL,
    "reference" VARCHAR(255) NULL,
    "request_id" VARCHAR(255) NULL,
    "body" BLOB NULL,
    "body_cut" BOOLEAN NOT NULL DEFAULT FALSE,
    "follow_up" VARCHAR(255) NULL,
    "second_reference" VARCHAR(255) NULL,
    "digest" VARCHAR(64) NULL,
    PRIMARY KEY ("event_id", "outbox")
);
-- This index is part of data formats 3 to 9, although no statement needs it. A relay drops it when two outboxes first have an
-- in-doubt call with the same id (in_doubt_share_ids.sql).
CREATE UNIQUE INDEX IF NOT EXISTS "consign_effect_doubt_id" ON "consign_effect_doubt" ("event_id");
