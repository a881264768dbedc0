-- Purpose: the rows of source tables that have a copy in a retry table, and what each row shows of its copy.
-- Why: `event_id` is the id as the retry table stores it. `failed` and `attempts` were last written to the source row.
CREATE TABLE "consign_copy" (
    "outbox" VARCHAR(160) NOT NULL,
    "row_key" VARCHAR(255) NOT NULL,
    "event_id" VARCHAR(255) NOT NULL,
    "checksum" BIGINT NOT NULL,
    "failed" INT NOT NULL,
    "attempts" BIGINT NOT NULL,
    PRIMARY KEY ("outbox", "row_key")
);
