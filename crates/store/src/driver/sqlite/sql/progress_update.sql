-- Purpose: advances a consumer's version and state for several aggregates.
-- Locks: the write lock, held by the transaction.
-- Index: primary key.
-- Why: the rows exist, so this upsert is just a multi-row UPDATE with different values per row.
INSERT INTO "consign_progress" ("version", "state", "consumer_name", "aggregate", "updated_at")
VALUES
-- @row
(?, ?, ?, ?, strftime('%Y-%m-%d %H:%M:%f000', 'now'))
-- @end
ON CONFLICT ("consumer_name", "aggregate") DO UPDATE
SET "version" = excluded."version",
    "state" = excluded."state",
    "updated_at" = excluded."updated_at";
