-- Purpose: discards events, so that they are never published.
-- Locks: rows by primary key ascending, then their `idx_pending` entries.
-- Index: primary key.
-- Guards: only NEW and DEAD events change, except to resolve a discarded call.
--   The caller checks the number of affected rows.
UPDATE "outbox_event"
SET "status" = 'DISCARDED',
    "lease_token" = NULL,
    "locked_until" = NULL
-- ? last_outcome: , "last_outcome" = 'discarded'
    @keep(created_at)
    @keep(available_at)
    @keep(sent_at)
WHERE "event_id" IN (:ids)
    AND "status" IN ('NEW', 'DEAD') -- ? !was_discarded
-- ? was_discarded: AND "status" = 'DISCARDED'
;
