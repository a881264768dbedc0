-- Purpose: claimed rows whose lease has ended.
-- Locks: the write lock, held since BEGIN IMMEDIATE.
-- Index: `idx_pending`, its status part: only rows in flight are read.
-- Guards: a claimed row without an end was written by something else and would stay for ever.
-- Why: a claim leaves `last_outcome` as it was, so it still tells what the claim before this one came to. A table without
--   it cannot tell, and its rows count as swept before.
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
