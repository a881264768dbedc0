-- Purpose: requeues DEAD events: sets them to NEW, due now, with the attempt count reset.
-- Locks: the write lock, held by the operator's transaction.
-- Index: the unique index on event_id.
-- Guards: `status` = 'DEAD'. The caller checks the number of affected rows.
UPDATE "outbox_event"
SET "status" = 'NEW',
    "attempts" = 0,
    "available_at" = strftime('%Y-%m-%d %H:%M:%f000', 'now'),
    "lease_token" = NULL,
    "locked_until" = NULL
-- ? last_outcome:     , "last_outcome" = 'requeued'
WHERE "event_id" IN (?)
    AND "status" = 'DEAD';
