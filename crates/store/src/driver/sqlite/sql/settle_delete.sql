-- Purpose: deletes events that the destination confirmed, in an outbox that keeps no sent rows.
-- Locks: the write lock, held by the transaction that records publish results.
-- Index: the unique index on event_id.
-- Guards: `status` and `lease_token`, so that only rows that this claim still holds are deleted.
DELETE FROM "outbox_event"
WHERE "event_id" IN (?)
    AND "status" = 'SENDING'
    AND "lease_token" = ?;
