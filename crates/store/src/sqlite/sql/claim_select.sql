-- Purpose: the due rows, oldest first, with what decides how many of them one claim takes.
-- Locks: the write lock, held since BEGIN IMMEDIATE: nobody else claims, settles or appends meanwhile.
-- Index: `idx_pending` (status, available_at, event_id), without a sort.
-- Guards: only ids of the one type that the column is for can be settled; `doctor` reports the others. The length is read without
--   reading the payload. Dates compare as text, all in UTC and in one form.
-- Why: no place to begin at: the index has no entries of rows that are gone.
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
