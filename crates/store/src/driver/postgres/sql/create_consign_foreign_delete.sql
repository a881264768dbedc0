-- Purpose: the number of rows that leaders have seen other programs delete from an append-only table.
CREATE TABLE "consign_foreign_delete" (
    "table_name" VARCHAR(160) COLLATE "C" NOT NULL PRIMARY KEY,
    "deleted_rows" BIGINT NOT NULL,
    "last_seen_at" TIMESTAMPTZ NOT NULL
);
