-- Purpose: returns the headers of the next events to be published, for `doctor`. Headers above 8 KiB are not read.
-- Locks: none.
-- Index: the start of the NEW range of `idx_pending`.
SELECT `event_id` AS event_id,
    IF(OCTET_LENGTH(`headers`) <= 8192, `headers`, NULL) AS headers
FROM `outbox_event`
WHERE `status` = 'NEW'
LIMIT ?;
