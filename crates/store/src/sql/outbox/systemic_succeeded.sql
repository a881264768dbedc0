-- Purpose: records a success on a route that has a systemic failure, and ends its pause.
-- Locks: the row.
-- Index: primary key.
-- Why: a success from before the failure began does not end the pause.
UPDATE "consign_trouble"
SET "paused_until" = CASE WHEN @before(@utc_now, :ago) >= "began_at" THEN NULL ELSE "paused_until" END,
    "succeeded_at" = @greatest(@before(@utc_now, :ago), COALESCE("succeeded_at", @before(@utc_now, :ago)))
WHERE "owner" = :owner
    AND "scope" = :scope;
