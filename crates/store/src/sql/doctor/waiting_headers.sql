-- Purpose: returns the headers of the next events to be published, for `doctor`. Headers above 8 KiB are not read.
-- Locks: none.
-- Index: the start of the NEW range of the index on pending rows.
SELECT "event_id" AS event_id,
    CASE WHEN OCTET_LENGTH("headers") <= 8192 THEN @bytes("headers") END AS headers
FROM "outbox_event"
WHERE "status" = 'NEW'
LIMIT :limit;
