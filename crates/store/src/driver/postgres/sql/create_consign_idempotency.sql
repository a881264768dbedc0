-- Purpose: the idempotency keys and stored responses of an API. Each row is written in its request's transaction.
-- Why: callers and tokens are text, which SQLite compares byte by byte and which other languages bind by default.
CREATE TABLE IF NOT EXISTS "consign_idempotency" (
    "caller" TEXT NOT NULL,
    "token" TEXT NOT NULL,
    "fingerprint" BYTEA NOT NULL,
    "fingerprint_version" SMALLINT NOT NULL DEFAULT 1,
    "status" SMALLINT NULL,
    "headers" BYTEA NULL,
    "body" BYTEA NULL,
    "spent" BOOLEAN NOT NULL DEFAULT FALSE,
    "created_at" TIMESTAMPTZ NOT NULL DEFAULT statement_timestamp(),
    PRIMARY KEY ("caller", "token")
);
CREATE INDEX IF NOT EXISTS "consign_idempotency_age" ON "consign_idempotency" ("spent", "created_at");
