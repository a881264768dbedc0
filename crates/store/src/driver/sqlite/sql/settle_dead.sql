-- Purpose: marks claimed events as DEAD.
-- Locks: the write lock, held by the transaction that records publish results.
-- Index: the unique index on event_id.
-- Guards: `status` and `lease_token`, so that only rows that this claim still holds are changed.
UPDATE "outbox_event"
SET "status" = 'DEAD',
    "lease_token" = NULL,
    "locked_until" = NULL
-- ? last_outcome: , "last_outcome" = 'dead'
-- ? last_error: , "last_error" = COALESCE(?, "last_error")
WHERE "event_id" IN (?)
    AND "status" = 'SENDING'
    AND "lease_token" = ?;
