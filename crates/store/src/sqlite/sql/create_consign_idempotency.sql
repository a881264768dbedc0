-- Purpose: the requests that an API has run, each written in its own business transaction, with its answer.
-- Why: callers and tokens are text, which compares byte by byte here and is what other languages bind.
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
