-- Purpose: counts the rows that are due more than a day from now.
-- Locks: none.
-- Index: at most LIMIT entries of the index on pending rows.
SELECT @count_and_example
FROM (
    SELECT "event_id" AS event_id FROM "outbox_event" WHERE "status" = 'NEW' AND "available_at" > @tomorrow LIMIT :limit
) AS found;
