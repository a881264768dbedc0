-- Purpose: counts the waiting rows that have no due time.
-- Locks: none.
-- Index: at most LIMIT entries of the index on pending rows.
SELECT @count_and_example
FROM (
    SELECT "event_id" AS event_id FROM "outbox_event" WHERE "status" = 'NEW' AND "available_at" IS NULL LIMIT :limit
) AS found;
