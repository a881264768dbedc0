-- Purpose: sets SENT events back to NEW, due now and with attempts reset, so that they are published with the same ids.
-- Locks: the write lock, held by the operator's transaction.
-- Index: the unique index on event_id.
-- Guards: `status` = 'SENT'. The caller checks the number of affected rows.
-- Why: `sent_at` keeps the first send time until the replay is sent.
UPDATE "outbox_event"
SET "status" = 'NEW',
    "attempts" = 0,
    "available_at" = strftime('%Y-%m-%d %H:%M:%f000', 'now'),
    "lease_token" = NULL,
    "locked_until" = NULL
-- ? last_outcome: , "last_outcome" = 'replayed'
-- ? last_error: , "last_error" = NULL
WHERE "event_id" IN (?)
    AND "status" = 'SENT';
