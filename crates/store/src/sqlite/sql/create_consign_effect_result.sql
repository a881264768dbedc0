-- Purpose: what providers answered: a row for each effect, written by the settle that ended it.
-- Why: `first_left_at` is in UTC, since the life of a key is counted from it; `answered_at` is dated like the outbox. `doubled` is
--   true from the second reference until somebody has dealt with it.
--   `digest` identifies the content of the request; a row without one was written before the column existed.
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
