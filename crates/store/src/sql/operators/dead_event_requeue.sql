-- Purpose: requeues DEAD events: sets them to NEW, due now, with the attempt count reset.
-- Locks: rows by primary key ascending, then their `idx_pending` entries.
-- Index: primary key.
-- Guards: `status` = 'DEAD'. The caller checks the number of affected rows.
UPDATE "outbox_event"
SET "status" = 'NEW',
    "attempts" = 0,
    "available_at" = @now,
    "lease_token" = NULL,
    "locked_until" = NULL
-- ? last_outcome: , "last_outcome" = 'requeued'
    @keep(created_at)
    @keep(sent_at)
WHERE "event_id" IN (:ids)
    AND "status" = 'DEAD';
