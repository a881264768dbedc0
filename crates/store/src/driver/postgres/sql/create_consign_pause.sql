-- Purpose: the destinations and consumers that an operator has paused. A resume deletes the row.
CREATE TABLE "consign_pause" (
    "subject" VARCHAR(255) COLLATE "C" NOT NULL,
    "paused_at" TIMESTAMPTZ NOT NULL,
    "actor" VARCHAR(128) COLLATE "C" NOT NULL,
    "note" VARCHAR(1024) COLLATE "C" NULL,
    PRIMARY KEY ("subject")
);
