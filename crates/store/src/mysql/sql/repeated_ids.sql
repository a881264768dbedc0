-- Purpose: the rows whose id another row has too, in a table without a unique key on it. Only unfinished rows count, except with
--   `any_status`. With `listed` it reads the rows of some ids, otherwise the first LIMIT rows.
-- Locks: none.
-- Index: one that begins with the id, or else `idx_pending`.
-- Why: a window instead of GROUP BY, so that each spelling is returned of ids that are equal only by collation.
SELECT counted.event_id AS event_id
FROM (
    SELECT sample.event_id AS event_id, COUNT(*) OVER (PARTITION BY sample.event_id) AS copies
    FROM (
        SELECT `event_id` AS event_id
        FROM `outbox_event`
        WHERE `event_id` IS NOT NULL
            AND `status` IN ('NEW', 'SENDING') -- ? !any_status
-- ? listed: AND `event_id` IN (?)
        LIMIT ? -- ? !listed
    ) AS sample
) AS counted
WHERE counted.copies > 1;
