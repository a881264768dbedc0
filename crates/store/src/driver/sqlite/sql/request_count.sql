-- Purpose: counts the stored responses and idempotency keys that are past their retention period.
-- Locks: none.
-- Index: `consign_idempotency_age`.
SELECT (
    SELECT COUNT(*) FROM "consign_idempotency"
    WHERE "spent" = FALSE AND "created_at" < strftime('%Y-%m-%d %H:%M:%f000', 'now', ?)
) AS answers, (
    SELECT COUNT(*) FROM "consign_idempotency"
    WHERE "spent" IN (FALSE, TRUE) AND "created_at" < strftime('%Y-%m-%d %H:%M:%f000', 'now', ?)
) AS markers;
