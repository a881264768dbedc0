-- Purpose: finds duplicate ids among the first LIMIT rows of a table without a unique key on the id. Only unfinished rows
--   count, unless `any_status` is set.
-- Locks: none.
-- Index: an index that starts with the id, or else the index on pending rows.
-- Why: a window function instead of GROUP BY returns every spelling of ids that are equal only by collation.
SELECT counted.event_id AS event_id
FROM (
    SELECT sample.event_id AS event_id, COUNT(*) OVER (PARTITION BY sample.event_id) AS copies
    FROM (
        SELECT "event_id" AS event_id
        FROM "outbox_event"
        WHERE "event_id" IS NOT NULL
            AND "status" IN ('NEW', 'SENDING') -- ? !any_status
        LIMIT :limit
    ) AS sample
) AS counted
WHERE counted.copies > 1;
