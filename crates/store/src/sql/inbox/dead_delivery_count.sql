-- Purpose: counts unresolved dead letters.
-- Locks: none.
SELECT COUNT(*)
FROM "consign_dead_delivery"
WHERE "resolved_at" IS NULL;
