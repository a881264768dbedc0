-- Purpose: returns the oldest attempts, and whether each is old enough to purge.
-- Locks: none.
-- Index: primary key, in order, since attempt ids increase over time.
SELECT "attempt_id" AS attempt_id,
    "recorded_at" < @timestamp(:before) AS old
FROM "consign_attempt"
ORDER BY "attempt_id"
LIMIT :limit;
