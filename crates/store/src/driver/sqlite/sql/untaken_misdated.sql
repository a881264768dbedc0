-- Purpose: counts the waiting rows whose due time is not in consign's format.
-- Locks: none.
-- Index: at most LIMIT entries of the index on pending rows.
-- Why: SQLite accepts any value. A numeric timestamp sorts before all others, and one with a T sorts after the rest of its day.
SELECT @count_and_example
FROM (
    SELECT "event_id" AS event_id, "available_at" AS available_at
    FROM "outbox_event"
    WHERE "status" = 'NEW' AND ("available_at" < '' OR "available_at" > @now)
    LIMIT :limit
) AS found
WHERE found.available_at NOT GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9] [0-9][0-9]:[0-9][0-9]*';
