-- Purpose: marks events that the destination confirmed as SENT.
-- Locks: the write lock, held by the transaction that records publish results.
-- Index: the unique index on event_id.
-- Guards: `status` and `lease_token`, so that only rows that this claim still holds are changed.
UPDATE "outbox_event"
SET "status" = 'SENT',
    "lease_token" = NULL,
    "locked_until" = NULL
-- ? sent_at: , "sent_at" = strftime('%Y-%m-%d %H:%M:%f000', 'now')
-- ? last_outcome: , "last_outcome" = 'confirmed'
-- ? last_error: , "last_error" = NULL
WHERE "event_id" IN (?)
    AND "status" = 'SENDING'
    AND "lease_token" = ?;
