-- Purpose: in-doubt HTTP calls. A row is committed before the request is sent, and deleted when its result is recorded.
-- Why: if "doubtful_since" is NULL, the call is not in doubt: it was rejected, or an operator assigned a new key. The columns
--   from "outcome" on store a late response. "digest" identifies the request's content.
CREATE TABLE "consign_effect_doubt" (
    "event_id" VARCHAR(255) COLLATE "C" NOT NULL,
    "outbox" VARCHAR(160) COLLATE "C" NOT NULL,
    "destination" VARCHAR(64) COLLATE "C" NOT NULL,
    "effect_key" VARCHAR(36) COLLATE "C" NULL,
    "token" VARCHAR(32) COLLATE "C" NULL,
    "doubtful_since" TIMESTAMPTZ NULL,
    "quiet_since" TIMESTAMPTZ NULL,
    "outcome" VARCHAR(16) COLLATE "C" NULL,
    "learnt_by" VARCHAR(8) COLLATE "C" NULL,
    "status" SMALLINT NULL,
    "reference" VARCHAR(255) COLLATE "C" NULL,
    "request_id" VARCHAR(255) COLLATE "C" NULL,
    "body" BYTEA NULL,
    "body_cut" BOOLEAN NOT NULL DEFAULT FALSE,
    "follow_up" VARCHAR(255) COLLATE "C" NULL,
    "second_reference" VARCHAR(255) COLLATE "C" NULL,
    "digest" VARCHAR(64) COLLATE "C" NULL,
    PRIMARY KEY ("event_id", "outbox")
);
