-- Purpose: selects due events for a claim, oldest first, with the payload sizes that limit the batch.
-- Locks: the write lock, held since BEGIN IMMEDIATE, which excludes other claims, settles and appends.
-- Index: `idx_pending` (status, available_at, event_id), without a sort.
-- Guards: ids whose type differs from the column's are skipped because they cannot be updated; `doctor` reports them. The
--   length is read without loading the payload. Timestamps compare as text, all in UTC and in one format.
-- Why: unlike MySQL, no start position is needed, because the index keeps no entries for claimed rows.
SELECT "event_id" AS event_id,
    octet_length("payload") AS payload_bytes,
    MIN(CAST(COALESCE("attempts", 0) AS INTEGER) + 1, 2147483647) AS attempts,
    NULL AS place,
    "locked_until" IS NOT NULL AS swept -- ? !last_outcome
-- ? last_outcome: COALESCE("last_outcome" = 'swept', 0) AS swept
-- ? delay: , COALESCE(consign_delay, IIF("last_outcome" IS NULL,
-- ? delay:     MAX(CAST(ROUND((julianday("available_at") - julianday("created_at")) * 86400000.0) AS INTEGER) * 1000, 0), 0), 0) AS delay_micros
FROM "outbox_event"
WHERE "status" = 'NEW'
    AND "available_at" <= strftime('%Y-%m-%d %H:%M:%f000', 'now')
    AND typeof("event_id") = 'text' -- ? !id_number !id_bytes
-- ? id_number: AND typeof("event_id") = 'integer'
-- ? id_bytes: AND typeof("event_id") = 'blob' AND length("event_id") = 16
ORDER BY "available_at", "event_id"
LIMIT ?;
