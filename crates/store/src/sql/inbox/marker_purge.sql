-- Purpose: deletes the old markers of one page.
-- Locks: the listed rows. Uncommitted markers are never listed, so no consumer waits.
-- Index: primary key.
-- Guards: the age check of marker_page.sql, so that a marker that was rewritten in the meantime is kept.
-- ? keyed: @delete_listed("consumed_operation")
-- ? !keyed: DELETE FROM "consumed_operation"
WHERE "consumer_name" = :consumer
    AND "business_key" IN (:keys)
    AND @is_dated("applied_at")
    AND "applied_at" < @timestamp(:applied_before);
