-- Purpose: the latest version or state that each consumer has applied for each aggregate, used by version guards.
CREATE TABLE "consign_progress" (
    "consumer_name" VARCHAR(128) COLLATE "C" NOT NULL,
    "aggregate" VARCHAR(255) COLLATE "C" NOT NULL,
    "version" BIGINT NULL,
    "state" VARCHAR(64) COLLATE "C" NULL,
    "updated_at" TIMESTAMPTZ NOT NULL,
    PRIMARY KEY ("consumer_name", "aggregate")
);
