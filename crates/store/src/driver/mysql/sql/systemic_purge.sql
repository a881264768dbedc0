-- Purpose: deletes systemic failures that have not been reported for an hour.
-- Locks: the rows of one outbox or consumer.
-- Index: primary key.
DELETE FROM `consign_trouble`
WHERE `owner` = ?
    AND `failed_at` <= UTC_TIMESTAMP(6) - INTERVAL 1 HOUR;
