-- Purpose: finds duplicate event ids in a table without a unique key on the id. Only unfinished rows count, unless `any_status`
--   is set. With `listed` it checks the given ids, otherwise the first LIMIT rows.
-- Locks: none.
-- Index: an index that starts with the id, or else `idx_pending`.
-- Why: a window function instead of GROUP BY returns every spelling of ids that are equal only by collation.
SELECT counted.event_id AS event_id
FROM (
    SELECT sample.event_id AS event_id, COUNT(*) OVER (PARTITION BY sample.event_id) AS copies
    FROM (
        SELECT "event_id" AS event_id
        FROM "outbox_event"
        WHERE "event_id" IS NOT NULL
            AND "status" IN ('NEW', 'SENDING') -- ? !any_status
-- ? listed: AND "event_id" IN (?)
        LIMIT ? -- ? !listed
    ) AS sample
) AS counted
WHERE counted.copies > 1;
