-- Purpose: the destinations and consumers that an operator has paused. A resume deletes the row.
CREATE TABLE IF NOT EXISTS "consign_pause" (
    "subject" VARCHAR(255) NOT NULL,
    "paused_at" TEXT NOT NULL,
    "actor" VARCHAR(128) NOT NULL,
    "note" VARCHAR(1024) NULL,
    PRIMARY KEY ("subject")
);
