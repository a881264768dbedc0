-- Purpose: deletes old attempts.
-- Locks: the rows, by primary key ascending. New attempts have higher ids and are not blocked.
-- Index: primary key.
-- Guards: the timestamp, so that a recent row between two old ones is kept.
DELETE FROM `consign_attempt`
WHERE `attempt_id` BETWEEN ? AND ?
    AND `recorded_at` < CAST(? AS DATETIME(6));
