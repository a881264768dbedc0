-- Purpose: returns the listed events that may have reached the broker, according to the attempt log.
-- Locks: none.
-- Index: the index on `event_id`.
-- Why: an event may have arrived if a publish had an unknown outcome (recorded in `detail`), if its lease expired or was lost,
--   or if it was confirmed before a replay.
SELECT DISTINCT "event_id" AS event_id
FROM "consign_attempt"
WHERE "event_id" IN (:ids)
    AND ("outcome" IN ('confirmed', 'swept', 'fenced') OR @contains("detail", 'unknown: '));
