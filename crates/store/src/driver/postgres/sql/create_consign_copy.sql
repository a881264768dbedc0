-- Purpose: the rows of source tables that have a copy in a retry table, and what each row shows of its copy.
-- Why: `event_id` is the id as the retry table stores it. `failed` and `attempts` were last written to the source row.
CREATE TABLE "consign_copy" (
    "outbox" VARCHAR(160) COLLATE "C" NOT NULL,
    "row_key" VARCHAR(255) COLLATE "C" NOT NULL,
    "event_id" VARCHAR(255) COLLATE "C" NOT NULL,
    "checksum" BIGINT NOT NULL,
    "failed" INT NOT NULL,
    "attempts" BIGINT NOT NULL,
    PRIMARY KEY ("outbox", "row_key")
) WITH (autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 1000);
