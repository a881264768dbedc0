-- Purpose: the result of each HTTP call, written in the transaction that finishes its event.
-- Why: `first_left_at` is UTC, because the idempotency key's lifetime counts from it; `answered_at` uses the outbox's time
--   zone. `doubled` is true from when the provider returns a second reference until an operator resolves it. `digest`
--   identifies the request's content, and is NULL in rows from data format 2.
CREATE TABLE IF NOT EXISTS "consign_effect_result" (
    "event_id" VARCHAR(255) NOT NULL,
    "outbox" VARCHAR(160) NOT NULL,
    "destination" VARCHAR(64) NOT NULL,
    "effect_key" VARCHAR(36) NOT NULL,
    "outcome" VARCHAR(16) NOT NULL,
    "learnt_by" VARCHAR(8) NOT NULL,
    "status" SMALLINT NULL,
    "reference" VARCHAR(255) NULL,
    "request_id" VARCHAR(255) NULL,
    "body" BLOB NULL,
    "body_cut" BOOLEAN NOT NULL DEFAULT FALSE,
    "follow_up" VARCHAR(255) NULL,
    "second_reference" VARCHAR(255) NULL,
    "doubled" BOOLEAN NOT NULL DEFAULT FALSE,
    "first_left_at" TEXT NULL,
    "answered_at" TEXT NOT NULL,
    "digest" VARCHAR(64) NULL,
    PRIMARY KEY ("event_id", "outbox")
);
CREATE INDEX IF NOT EXISTS "consign_effect_result_outbox" ON "consign_effect_result" ("outbox", "doubled", "answered_at");
