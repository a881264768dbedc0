-- Purpose: returns the first distinct value of "status" (with `after`, the next), and whether it is a known status.
--   `unmapped` leaves that out, for a column whose type may reject the standard statuses.
-- Locks: none.
-- Index: one entry of the index on pending rows per value. See claim_select.sql about the hint.
SELECT @index_hint(seen, "idx_pending") @text(seen."status") AS word
    , seen."status" IN ('NEW', 'SENDING', 'SENT', 'DEAD', 'DISCARDED') AS known -- ? !unmapped
FROM "outbox_event" AS seen
WHERE seen."status" IS NOT NULL -- ? !after
-- ? after: WHERE seen."status" > :after
ORDER BY seen."status"
LIMIT 1;
