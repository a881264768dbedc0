-- Purpose: returns a consumer's committed markers for the listed keys, with their comparison columns as exact text.
-- Locks: none. With `locked`, shared row locks, which read the latest version at any isolation level.
-- Index: primary key.
-- Guards: the stored names are returned too, to detect a collation that treats two keys as equal.
SELECT CAST(`consumer_name` AS CHAR) AS consumer_name,
    CAST(`business_key` AS CHAR) AS business_key
-- ? event_id: , CAST(`event_id` AS CHAR) AS event_id
-- ? comparison_version: , CAST(`comparison_version` AS SIGNED) AS comparison_version
-- ? fingerprint: , CAST(`fingerprint` AS CHAR) AS fingerprint
-- * comparison: , CAST(`comparison` AS CHAR)
FROM `consumed_operation`
WHERE `consumer_name` = ?
    AND `business_key` IN (?)
-- ? locked: LOCK IN SHARE MODE
;
