-- Purpose: returns the version and state that a consumer has reached for the listed aggregates.
-- Locks: the rows, by primary key ascending, so that no other transaction advances them. None with `unlocked`.
-- Index: primary key.
SELECT `aggregate` AS aggregate,
    CAST(`version` AS SIGNED) AS version,
    `state` AS state
FROM `consign_progress` FORCE INDEX (PRIMARY)
WHERE `consumer_name` = ?
    AND `aggregate` IN (?)
ORDER BY `aggregate`
FOR UPDATE -- ? !unlocked
;
