-- Purpose: deletes systemic failures that have not been reported for an hour.
-- Locks: the write lock.
-- Index: primary key.
DELETE FROM "consign_trouble"
WHERE "owner" = ?
    AND "failed_at" <= strftime('%Y-%m-%d %H:%M:%f000', 'now', '-1 hour');
