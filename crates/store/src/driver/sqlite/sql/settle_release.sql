-- Purpose: returns claimed events to NEW without counting the attempt: they were not tried, or the destination was at fault.
-- Locks: the write lock, held by the transaction that records publish results.
-- Index: the unique index on event_id.
-- Guards: `status` and `lease_token`, so that only rows that this claim still holds are changed. `attempts` is computed from
--   the row, never from an earlier read.
UPDATE "outbox_event"
SET "status" = 'NEW',
-- ? delay: consign_delay = COALESCE(consign_delay, IIF("last_outcome" IS NULL,
-- ? delay:     MAX(CAST(ROUND((julianday("available_at") - julianday("created_at")) * 86400000.0) AS INTEGER) * 1000, 0), 0), 0),
    "lease_token" = NULL,
    "locked_until" = NULL,
    "attempts" = MAX("attempts", 1) - 1,
    "available_at" = strftime('%Y-%m-%d %H:%M:%f000', 'now', ?)
-- ? last_outcome: , "last_outcome" = 'released'
-- ? last_error: , "last_error" = COALESCE(?, "last_error")
WHERE "event_id" IN (?)
    AND "status" = 'SENDING'
    AND "lease_token" = ?;
