-- Purpose: discards events, so that they are never published.
-- Locks: the write lock, held by the operator's transaction.
-- Index: the unique index on event_id.
-- Guards: only NEW and DEAD events change. The caller checks the number of affected rows.
UPDATE "outbox_event"
SET "status" = 'DISCARDED',
    "lease_token" = NULL,
    "locked_until" = NULL
-- ? last_outcome:     , "last_outcome" = 'discarded'
WHERE "event_id" IN (?)
    AND "status" IN ('NEW', 'DEAD');
