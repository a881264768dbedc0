-- Purpose: the headers of the rows that relays take next, for `doctor`. Headers above 8 KiB are not read.
-- Locks: none.
-- Index: `idx_pending`, the beginning of its NEW part.
SELECT `event_id` AS event_id,
    IF(OCTET_LENGTH(`headers`) <= 8192, `headers`, NULL) AS headers
FROM `outbox_event`
WHERE `status` = 'NEW'
LIMIT ?;
