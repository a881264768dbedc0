-- Purpose: counts SENDING rows whose lease has expired but that have not been recovered yet.
-- Locks: none.
-- Index: the SENDING range of `idx_pending`.
SELECT COUNT(*)
FROM "outbox_event"
WHERE @rarely ("status" = 'SENDING')
    AND ("locked_until" <= @now OR "locked_until" IS NULL);
