-- Purpose: counts the rows that were created in the future, among those due next. That indicates a wrong time zone.
-- Locks: none.
-- Index: at most LIMIT entries of the index on pending rows. "created_at" is read from the rows.
-- Why: producers' clocks may differ by minutes, whereas time zones differ by at least half an hour.
SELECT @count_and_example,
    MAX(@micros_between(@now, found.created_at)) AS ahead_micros
FROM (
    SELECT "event_id" AS event_id, "created_at" AS created_at
    FROM "outbox_event"
    WHERE "status" = 'NEW' AND "available_at" > @now
    ORDER BY "available_at"
    LIMIT :limit
) AS found
WHERE @micros_between(@now, found.created_at) > 600000000;
