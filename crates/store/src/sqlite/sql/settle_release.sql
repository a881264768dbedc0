-- Purpose: rows given back untried, or tried at a destination that was at fault; the claim's attempt is returned.
-- Locks: the write lock, held by the settle.
-- Index: the unique index on event_id.
-- Guards: `status` and `lease_token`: a row that was swept, claimed again or settled is not touched. The attempts
--   are computed from the row, never from a number read earlier.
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
