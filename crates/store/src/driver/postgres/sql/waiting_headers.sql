-- Purpose: returns the headers of the next events to be published, for `doctor`. Headers above 8 KiB are not read.
-- Locks: none.
-- Index: the start of the NEW range of the index on pending rows.
-- Why: json and jsonb have a length only as text.
SELECT "event_id" AS event_id,
    CASE WHEN OCTET_LENGTH(@text("headers")) <= 8192 THEN "headers" END AS headers
FROM "outbox_event"
WHERE "status" = 'NEW'
LIMIT :limit;
