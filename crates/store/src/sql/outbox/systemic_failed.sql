-- Purpose: records a systemic failure of a route, and optionally pauses it.
-- Locks: the row.
-- Index: primary key.
-- Why: a failure after a success starts a new incident. A report without a pause does not end an existing pause, and a pause
--   that is reported after the success that ended it is ignored.
INSERT INTO "consign_trouble" ("owner", "scope", "reason", "began_at", "failed_at", "paused_until")
VALUES (:owner, :scope, :reason, @before(@utc_now, :ago), @utc_now, @after(@utc_now, :pause))
@upsert("owner", "scope")
    "began_at" = CASE
        WHEN @old("consign_trouble", "succeeded_at") >= @old("consign_trouble", "began_at") THEN @new("began_at")
        ELSE @least(@old("consign_trouble", "began_at"), @new("began_at"))
    END,
    "reason" = @new("reason"),
    "failed_at" = @new("failed_at"),
    "paused_until" = CASE
        WHEN @old("consign_trouble", "succeeded_at") > @new("began_at") THEN @old("consign_trouble", "paused_until")
        ELSE COALESCE(@new("paused_until"), @old("consign_trouble", "paused_until"))
    END;
