-- Purpose: the rows of source tables that cannot be read, moved, marked or deleted, and when each is tried again.
CREATE TABLE "consign_passed_by" (
    "outbox" VARCHAR(160) COLLATE "C" NOT NULL,
    "row_key" VARCHAR(255) COLLATE "C" NOT NULL,
    "event_id" VARCHAR(255) COLLATE "C" NOT NULL,
    "reason" VARCHAR(1024) COLLATE "C" NOT NULL,
    "tries" BIGINT NOT NULL,
    "retry_at" TIMESTAMPTZ NOT NULL,
    PRIMARY KEY ("outbox", "row_key")
);
