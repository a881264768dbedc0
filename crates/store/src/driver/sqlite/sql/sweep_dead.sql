-- Purpose: marks events as DEAD whose lease expired and that have reached the attempt limit.
-- Locks: the write lock, held by the transaction that recovers expired leases.
-- Index: the unique index on event_id.
-- Guards: `status`. The caller checks the number of affected rows.
UPDATE "outbox_event"
SET "status" = 'DEAD',
    "lease_token" = NULL,
    "locked_until" = NULL
-- ? last_outcome: , "last_outcome" = 'swept'
-- ? last_error: , "last_error" = COALESCE(?, "last_error")
WHERE "event_id" IN (?)
    AND "status" = 'SENDING';
