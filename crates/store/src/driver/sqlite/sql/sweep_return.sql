-- Purpose: returns events whose lease expired to NEW, with a short delay. The attempt counts: they may have been published.
-- Locks: the write lock, held by the transaction that recovers expired leases.
-- Index: the unique index on event_id.
-- Guards: `status`. The caller checks the number of affected rows.
-- Why: without `last_outcome`, `locked_until` is left set to mark the row as recovered, since every settle clears it.
UPDATE "outbox_event"
SET "status" = 'NEW',
-- ? delay: consign_delay = COALESCE(consign_delay, IIF("last_outcome" IS NULL,
-- ? delay:     MAX(CAST(ROUND((julianday("available_at") - julianday("created_at")) * 86400000.0) AS INTEGER) * 1000, 0), 0), 0),
    "lease_token" = NULL,
    "available_at" = strftime('%Y-%m-%d %H:%M:%f000', 'now', ?)
-- ? last_outcome: , "locked_until" = NULL
-- ? last_outcome: , "last_outcome" = 'swept'
-- ? last_error: , "last_error" = COALESCE(?, "last_error")
WHERE "event_id" IN (?)
    AND "status" = 'SENDING';
