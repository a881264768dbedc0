-- Purpose: rows to publish again later; the attempt counts.
-- Locks: the write lock, held by the settle.
-- Index: the unique index on event_id.
-- Guards: `status` and `lease_token`: a row that was swept, claimed again or settled is not touched.
-- Why: `consign_delay` saves the delay that the producer asked for, before a relay first overwrites `available_at`. An event's
--   age for the retry policy does not include that delay.
UPDATE "outbox_event"
SET "status" = 'NEW',
-- ? delay: consign_delay = COALESCE(consign_delay, IIF("last_outcome" IS NULL,
-- ? delay:     MAX(CAST(ROUND((julianday("available_at") - julianday("created_at")) * 86400000.0) AS INTEGER) * 1000, 0), 0), 0),
    "lease_token" = NULL,
    "locked_until" = NULL,
    "available_at" = strftime('%Y-%m-%d %H:%M:%f000', 'now', ?)
-- ? last_outcome: , "last_outcome" = 'retry'
-- ? last_error: , "last_error" = COALESCE(?, "last_error")
WHERE "event_id" IN (?)
    AND "status" = 'SENDING'
    AND "lease_token" = ?;
