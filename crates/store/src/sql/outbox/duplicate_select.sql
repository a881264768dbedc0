-- Purpose: returns the listed ids that several unfinished rows share, in a table without a unique key on the id.
-- Locks: none.
-- Index: an index that starts with the id.
-- Why: a window function instead of GROUP BY returns every spelling of ids that are equal only by collation.
SELECT counted.event_id AS event_id
FROM (
    SELECT "event_id" AS event_id, COUNT(*) OVER (PARTITION BY "event_id") AS copies
    FROM "outbox_event"
    WHERE "event_id" IN (:ids)
        AND @recheck("status" IN ('NEW', 'SENDING'))
) AS counted
WHERE counted.copies > 1;
