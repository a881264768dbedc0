-- Purpose: records a systemic failure of a route or consumer, and optionally pauses it.
-- Locks: the write lock.
-- Index: primary key.
-- Why: a failure after a success starts a new incident. A report without a pause does not end an existing pause, and a pause
--   that is reported after the success that ended it is ignored.
INSERT INTO "consign_trouble" ("owner", "scope", "reason", "began_at", "failed_at", "paused_until")
VALUES (
    ?, ?, ?,
    strftime('%Y-%m-%d %H:%M:%f000', 'now', ?),
    strftime('%Y-%m-%d %H:%M:%f000', 'now'),
    strftime('%Y-%m-%d %H:%M:%f000', 'now', ?)
)
ON CONFLICT ("owner", "scope") DO UPDATE
SET "began_at" = CASE
        WHEN "succeeded_at" >= "began_at" THEN excluded."began_at"
        ELSE MIN("began_at", excluded."began_at")
    END,
    "reason" = excluded."reason",
    "failed_at" = excluded."failed_at",
    "paused_until" = CASE
        WHEN "succeeded_at" > excluded."began_at" THEN "paused_until"
        ELSE COALESCE(excluded."paused_until", "paused_until")
    END;
