-- Purpose: returns the first distinct value of `status` (with `after`, the next), and whether it is a known status.
-- Locks: none.
-- Index: one entry of `idx_pending` per value.
SELECT CAST("status" AS TEXT) AS word,
    "status" IN ('NEW', 'SENDING', 'SENT', 'DEAD', 'DISCARDED') AS known
FROM "outbox_event"
WHERE "status" IS NOT NULL -- ? !after
-- ? after: WHERE "status" > ?
ORDER BY "status"
LIMIT 1;
