-- Purpose: systemic failures (those that affect a whole route or consumer), shared so that all processes pause together.
CREATE TABLE "consign_trouble" (
    "owner" VARCHAR(160) COLLATE "C" NOT NULL,
    "scope" VARCHAR(512) COLLATE "C" NOT NULL,
    "began_at" TIMESTAMPTZ NOT NULL,
    "paused_until" TIMESTAMPTZ NULL,
    "reason" TEXT NOT NULL,
    "failed_at" TIMESTAMPTZ NOT NULL,
    "succeeded_at" TIMESTAMPTZ NULL,
    PRIMARY KEY ("owner", "scope")
);
