-- Purpose: the idempotency keys and stored responses of an API. Each row is written in its request's transaction.
-- Why: callers and tokens are text, which other languages bind by default, and are compared byte by byte.
CREATE TABLE "consign_idempotency" (
    "caller" VARCHAR(64) COLLATE "C" NOT NULL,
    "token" VARCHAR(255) COLLATE "C" NOT NULL,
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
