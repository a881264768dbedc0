-- Purpose: counts the stored responses and idempotency keys that are past their retention period.
-- Locks: none.
-- Index: `idx_age`.
SELECT (
    SELECT COUNT(*) FROM "consign_idempotency"
    WHERE "spent" = FALSE AND "created_at" < @before(@utc_now, :answer_age)
) AS answers, (
    SELECT COUNT(*) FROM "consign_idempotency"
    WHERE "spent" IN (FALSE, TRUE) AND "created_at" < @before(@utc_now, :marker_age)
) AS markers;
