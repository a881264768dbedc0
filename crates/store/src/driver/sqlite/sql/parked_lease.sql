-- Purpose: leases the selected parked messages to one process.
-- Locks: the write lock, held since BEGIN IMMEDIATE.
-- Index: primary key.
-- Guards: the caller checks the number of affected rows.
UPDATE "consign_parked_delivery"
SET "lease_token" = ?,
    "locked_until" = strftime('%Y-%m-%d %H:%M:%f000', 'now', ?)
WHERE "id" IN (?);
