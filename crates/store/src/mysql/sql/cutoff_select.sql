-- Purpose: the purge cut-off of a consumer, as cutoff_record.sql wrote it.
-- Locks: none.
-- Index: primary key.
SELECT `version` AS cutoff_micros
FROM `consign_progress`
WHERE `consumer_name` = 'consign:purge-cutoff'
    AND `aggregate` = ?;
