-- Purpose: counts the rows that have one unknown status.
-- Locks: none.
-- Index: at most LIMIT entries of the index on pending rows.
SELECT @count_and_example
FROM (SELECT "event_id" AS event_id FROM "outbox_event" WHERE "status" = :status LIMIT :limit) AS found;
