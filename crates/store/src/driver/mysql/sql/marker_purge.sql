-- Purpose: deletes the old markers of one page.
-- Locks: the listed rows, by primary key ascending. Uncommitted markers are never listed, so no consumer waits.
-- Index: primary key.
-- Guards: the age check of marker_page.sql, so that a marker that was rewritten in the meantime is kept.
DELETE FROM `consumed_operation`
WHERE `consumer_name` = ?
    AND `business_key` IN (?)
    AND YEAR(`applied_at`) > 0
    AND `applied_at` < CAST(? AS DATETIME(6));
