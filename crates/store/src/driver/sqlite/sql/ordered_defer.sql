-- Purpose: postpones events that are blocked by their aggregate, so that they leave the front of the index. With `reason`,
--   postpones rows that have a duplicate id, and records why.
-- Locks: the write lock, held by the claim.
-- Index: the unique index on event_id.
-- Guards: `status` = 'NEW'. `available_at` only moves later.
UPDATE "outbox_event"
SET
-- ? delay: consign_delay = COALESCE(consign_delay, IIF("last_outcome" IS NULL,
-- ? delay:     MAX(CAST(ROUND((julianday("available_at") - julianday("created_at")) * 86400000.0) AS INTEGER) * 1000, 0), 0), 0),
    "available_at" = MAX("available_at", strftime('%Y-%m-%d %H:%M:%f000', 'now', ?))
-- ? reason last_error: , "last_error" = ?
WHERE "event_id" IN (?)
    AND "status" = 'NEW';
