-- Purpose: locks messages whose wait for an earlier version (GAP) or message (BEHIND) has ended, before they are leased.
-- Locks: rows by primary key.
-- Index: primary key.
-- Guards: SKIP LOCKED. The conditions of parked_look.sql are checked again, since a row may have been leased or parked.
SELECT "id" AS id
FROM "consign_parked_delivery"
WHERE "id" IN (:ids)
    AND "reason" IN ('BEHIND', 'GAP')
    AND ("locked_until" IS NULL OR "locked_until" <= @now)
ORDER BY "id"
@skip_locked;
