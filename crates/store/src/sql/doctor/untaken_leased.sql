-- Purpose: counts the rows whose lease expires more than a day from now.
-- Locks: none.
-- Index: at most LIMIT entries of the index on pending rows. "locked_until" is read from the rows.
SELECT @count_and_example
FROM (
    SELECT "event_id" AS event_id, "locked_until" AS locked_until FROM "outbox_event" WHERE @rarely ("status" = 'SENDING') LIMIT :limit
) AS found
WHERE found.locked_until > @tomorrow;
