-- Purpose: the headers of the rows that relays take next, for `doctor`. Headers above 8 KiB are not read.
-- Locks: none.
-- Index: `idx_pending`, the beginning of its NEW part.
SELECT "event_id" AS event_id,
    IIF(octet_length("headers") <= 8192, CAST("headers" AS BLOB), NULL) AS headers
FROM "outbox_event"
WHERE "status" = 'NEW'
LIMIT ?;
