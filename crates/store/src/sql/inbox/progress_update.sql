-- Purpose: advances a consumer's version and state for several aggregates.
-- Locks: the rows, which progress_select.sql locked.
-- Index: primary key.
-- Why: the rows exist and are locked, so this upsert is just a multi-row UPDATE with different values per row.
INSERT INTO "consign_progress" ("version", "state", "consumer_name", "aggregate", "updated_at")
VALUES
-- @row
(:version, :state, :consumer, :aggregate, @now)
-- @end
@upsert("consumer_name", "aggregate")
    "version" = @new("version"),
    "state" = @new("state"),
    "updated_at" = @new("updated_at");
