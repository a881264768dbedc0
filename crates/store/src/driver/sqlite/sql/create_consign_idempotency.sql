-- Purpose: the idempotency keys and stored responses of an API. Each row is written in its request's transaction.
-- Why: callers and tokens are text, which SQLite compares byte by byte and which other languages bind by default.
CREATE TABLE IF NOT EXISTS "consign_idempotency" (
    "caller" TEXT NOT NULL,
    "token" TEXT NOT NULL,
    "fingerprint" BLOB NOT NULL,
    "fingerprint_version" SMALLINT NOT NULL DEFAULT 1,
    "status" SMALLINT NULL,
    "headers" BLOB NULL,
    "body" BLOB NULL,
    "spent" BOOLEAN NOT NULL DEFAULT FALSE,
    "created_at" TEXT NOT NULL DEFAULT (strftime('%Y-%m-%d %H:%M:%f000', 'now')),
    PRIMARY KEY ("caller", "token")
);
CREATE INDEX IF NOT EXISTS "consign_idempotency_age" ON "consign_idempotency" ("spent", "created_at");
