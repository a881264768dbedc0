-- Purpose: deletes systemic failures that have not been reported for an hour.
-- Locks: the rows of one outbox.
-- Index: primary key.
DELETE FROM "consign_trouble"
WHERE "owner" = :owner
    AND "failed_at" <= @before(@utc_now, 3600000000);
