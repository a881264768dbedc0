-- Purpose: selects SENDING rows whose lease has expired, for recovery.
-- Locks: the write lock, held since BEGIN IMMEDIATE.
-- Index: the SENDING range of `idx_pending`.
-- Guards: a SENDING row without an expiry was written by another program, and is included because it would otherwise stay
--   forever.
-- Why: a claim does not change `last_outcome`, so it still shows the previous attempt's result. In a table without that column,
--   every row counts as recovered before.
SELECT "event_id" AS event_id,
    CAST(COALESCE("attempts", 0) AS INTEGER) AS attempts,
    CAST(ROUND((julianday('now') - julianday("created_at")) * 86400000.0) AS INTEGER) * 1000
-- ? delay: - COALESCE(consign_delay, 0)
        AS age_micros,
    1 AS swept_before -- ? !last_outcome
-- ? last_outcome: COALESCE("last_outcome" = 'swept', 0) AS swept_before
FROM "outbox_event"
WHERE "status" = 'SENDING'
    AND ("locked_until" <= strftime('%Y-%m-%d %H:%M:%f000', 'now') OR "locked_until" IS NULL)
    AND typeof("event_id") = 'text' -- ? !id_number !id_bytes
-- ? id_number: AND typeof("event_id") = 'integer'
-- ? id_bytes: AND typeof("event_id") = 'blob' AND length("event_id") = 16
LIMIT ?;
