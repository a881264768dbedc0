-- Purpose: the rows of source tables that cannot be read, moved, marked or deleted, and when each is tried again.
CREATE TABLE "consign_passed_by" (
    "outbox" VARCHAR(160) NOT NULL,
    "row_key" VARCHAR(255) NOT NULL,
    "event_id" VARCHAR(255) NOT NULL,
    "reason" VARCHAR(1024) NOT NULL,
    "tries" BIGINT NOT NULL,
    "retry_at" TEXT NOT NULL,
    PRIMARY KEY ("outbox", "row_key")
);
