-- Purpose: records a success on a route or consumer that has a systemic failure, and ends its pause.
-- Locks: the write lock.
-- Index: primary key.
-- Why: a success from before the failure began does not end the pause.
UPDATE "consign_trouble"
SET "paused_until" = CASE
        WHEN strftime('%Y-%m-%d %H:%M:%f000', 'now', ?) >= "began_at" THEN NULL
        ELSE "paused_until"
    END,
    "succeeded_at" = MAX(
        strftime('%Y-%m-%d %H:%M:%f000', 'now', ?),
        COALESCE("succeeded_at", strftime('%Y-%m-%d %H:%M:%f000', 'now', ?))
    )
WHERE "owner" = ?
    AND "scope" = ?;
