-- Purpose: returns the error of each listed event's last attempt, for outbox tables without `last_error`.
-- Locks: none.
-- Index: the index on `event_id`, then the primary key.
SELECT logged."event_id" AS event_id,
    logged."detail" AS detail
FROM (
    SELECT MAX("attempt_id") AS attempt_id
    FROM "consign_attempt"
    WHERE "event_id" IN (:ids)
    GROUP BY "event_id"
) AS newest
JOIN "consign_attempt" AS logged ON logged."attempt_id" = newest.attempt_id
WHERE logged."outcome" IN ('retry', 'released', 'swept');
