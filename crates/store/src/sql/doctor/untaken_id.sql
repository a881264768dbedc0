-- Purpose: counts the rows without a usable id among the oldest due rows.
-- Locks: none.
-- Index: at most LIMIT entries of the index on pending rows.
SELECT @count_and_example
FROM (
    SELECT "event_id" AS event_id
    FROM "outbox_event"
    WHERE "status" = 'NEW'
        AND "available_at" <= @now -- ? !any_type
    ORDER BY "available_at"
    LIMIT :limit
) AS found
WHERE NOT (@usable_id(found.event_id));
