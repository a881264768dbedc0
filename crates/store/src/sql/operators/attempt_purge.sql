-- Purpose: deletes old attempts.
-- Locks: the rows, by primary key ascending. New attempts have higher ids and are not blocked.
-- Index: primary key.
-- Guards: the timestamp, so that a recent row between two old ones is kept.
DELETE FROM "consign_attempt"
WHERE "attempt_id" BETWEEN :first AND :last
    AND "recorded_at" < @timestamp(:before);
