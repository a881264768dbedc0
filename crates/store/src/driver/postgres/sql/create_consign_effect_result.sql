-- Purpose: the result of each HTTP call, written in the transaction that finishes its event.
-- Why: the idempotency key's lifetime counts from "first_left_at". "doubled" is true from when the provider returns a second
--   reference until an operator resolves it. "digest" identifies the request's content.
CREATE TABLE "consign_effect_result" (
    "event_id" VARCHAR(255) COLLATE "C" NOT NULL,
    "outbox" VARCHAR(160) COLLATE "C" NOT NULL,
    "destination" VARCHAR(64) COLLATE "C" NOT NULL,
    "effect_key" VARCHAR(36) COLLATE "C" NOT NULL,
    "outcome" VARCHAR(16) COLLATE "C" NOT NULL,
    "learnt_by" VARCHAR(8) COLLATE "C" NOT NULL,
    "status" SMALLINT NULL,
    "reference" VARCHAR(255) COLLATE "C" NULL,
    "request_id" VARCHAR(255) COLLATE "C" NULL,
    "body" BYTEA NULL,
    "body_cut" BOOLEAN NOT NULL DEFAULT FALSE,
    "follow_up" VARCHAR(255) COLLATE "C" NULL,
    "second_reference" VARCHAR(255) COLLATE "C" NULL,
    "doubled" BOOLEAN NOT NULL DEFAULT FALSE,
    "first_left_at" TIMESTAMPTZ NULL,
    "answered_at" TIMESTAMPTZ NOT NULL,
    "digest" VARCHAR(64) COLLATE "C" NULL,
    PRIMARY KEY ("event_id", "outbox")
);
CREATE INDEX ON "consign_effect_result" ("outbox", "doubled", "answered_at");
