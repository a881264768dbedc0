-- Purpose: one row for each source table that consign has adopted.
-- Why: `open_terms` is 1 while a leader publishes the table. A higher number counts the leaders that crashed in a row.
CREATE TABLE "consign_intake" (
    "outbox" VARCHAR(160) NOT NULL,
    "existing_rows" VARCHAR(16) NOT NULL,
    "open_terms" BIGINT NOT NULL,
    "rows_met" BIGINT NOT NULL,
    PRIMARY KEY ("outbox")
);
