-- Purpose: returns a row for each lease that relays have ever taken on an outbox, and whether the lease is live. It can read the
--   table of another schema.
-- Locks: none.
-- Index: primary key.
-- Why: a relay may know the outbox by its name with or without the schema.
SELECT COALESCE("lease_until" > @now, FALSE) AS live
FROM "consign_partition"
WHERE "outbox" IN (:outbox, :spelled);
