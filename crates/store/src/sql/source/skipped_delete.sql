-- Purpose: forgets rows that were skipped and have left their table: the `listed` ones, or those that are long overdue.
-- Locks: the entries.
-- Index: primary key.
DELETE FROM consign_passed_by
WHERE outbox = :outbox
-- ? listed: AND row_key IN (:row_keys)
-- ? !listed: AND retry_at < @before(@utc_now, 30000000)
;
