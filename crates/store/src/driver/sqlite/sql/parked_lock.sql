-- Purpose: locks out-of-order (GAP) messages whose previous version has been applied, before they are leased.
-- Locks: the write lock, held since BEGIN IMMEDIATE.
-- Index: primary key.
-- Guards: the conditions of parked_look.sql are checked again, since a row may have been leased or parked.
SELECT "id" AS id
FROM "consign_parked_delivery"
WHERE "id" IN (?)
    AND "reason" = 'GAP'
    AND ("locked_until" IS NULL OR "locked_until" <= strftime('%Y-%m-%d %H:%M:%f000', 'now'));
