-- Purpose: claims the selected rows: sets SENDING, the lease token, and a lease expiry by SQLite's clock.
-- Locks: the write lock, held by the claim.
-- Index: the unique index on event_id.
-- Guards: `status` = 'NEW'; the caller rolls back unless every listed row changed. `attempts` is capped at 2^31 - 1, so that an
--   overflow cannot make a row unclaimable.
UPDATE "outbox_event"
SET "status" = 'SENDING',
    "lease_token" = ?,
    "locked_until" = strftime('%Y-%m-%d %H:%M:%f000', 'now', ?),
    "attempts" = MIN(CAST(COALESCE("attempts", 0) AS INTEGER) + 1, 2147483647)
WHERE "event_id" IN (?)
    AND "status" = 'NEW';
