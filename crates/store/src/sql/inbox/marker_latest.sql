-- Purpose: returns the markers that an INSERT in the caller's transaction found taken, at any isolation level.
-- Locks: on MySQL, shared row locks, because a plain read would use an older snapshot. Elsewhere none: PostgreSQL fails the
--   INSERT if the snapshot lacks the marker, and a row lock would need the UPDATE privilege.
-- Index: primary key.
SELECT @marker_columns
FROM "consumed_operation"
WHERE "consumer_name" = :consumer
    AND "business_key" IN (:keys)
@read_latest;
