-- Purpose: leases the selected parked messages to one process.
-- Locks: rows by primary key; they are already locked.
-- Index: primary key.
-- Guards: the caller checks the number of affected rows.
UPDATE "consign_parked_delivery"
SET "lease_token" = :token,
    "locked_until" = @after(@now, :lease)
WHERE "id" IN (:ids);
