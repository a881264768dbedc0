-- Purpose: deletes the old markers of one page.
-- Locks: the write lock, for one page.
-- Index: primary key.
-- Guards: the age check of marker_page.sql, so that a marker that was rewritten in the meantime is kept.
DELETE FROM "consumed_operation"
WHERE "consumer_name" = ?
    AND "business_key" IN (?)
    AND typeof("applied_at") = 'text'
    AND "applied_at" GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9] [0-9][0-9]:[0-9][0-9]*'
    AND "applied_at" < ?;
