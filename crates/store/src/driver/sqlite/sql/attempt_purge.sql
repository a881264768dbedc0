-- Purpose: deletes old attempts.
-- Locks: the write lock, for one batch.
-- Index: primary key.
-- Guards: the timestamp, so that a recent row between two old ones is kept.
DELETE FROM "consign_attempt"
WHERE "attempt_id" BETWEEN ? AND ?
    AND "recorded_at" < ?;
