-- Purpose: the idempotency keys and stored responses of an API. Each row is written in its request's transaction.
-- Why: callers and tokens are bytes, because a token may contain NUL and a long caller is stored as a binary hash.
CREATE TABLE "consign_idempotency" (
    "caller" BYTEA NOT NULL,
    "token" BYTEA NOT NULL,
    "fingerprint" BYTEA NOT NULL,
    "fingerprint_version" SMALLINT NOT NULL DEFAULT 1,
    "status" SMALLINT NULL,
    "headers" BYTEA NULL,
    "body" BYTEA NULL,
    "spent" BOOLEAN NOT NULL DEFAULT FALSE,
    "created_at" TIMESTAMPTZ NOT NULL DEFAULT statement_timestamp(),
    PRIMARY KEY ("caller", "token")
);
CREATE INDEX ON "consign_idempotency" ("spent", "created_at");
