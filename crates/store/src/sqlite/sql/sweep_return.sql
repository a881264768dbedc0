-- Purpose: swept rows back to NEW, due a little later; the attempt counts, since the publish may have happened.
-- Locks: the write lock, held by the sweep.
-- Index: the unique index on event_id.
-- Guards: `status`, and the caller compares the affected rows with the ids.
-- Why: a table without `last_outcome` keeps the end of the lease, which every settle clears: a NEW row that has one was swept.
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
