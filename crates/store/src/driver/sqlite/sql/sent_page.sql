-- Purpose: returns the next SENT rows in `available_at` order, and whether each is old enough to purge.
-- Locks: none.
-- Index: the SENT range of `idx_pending`, in order.
-- Guards: rows that became due after the cut-off are skipped, since they were sent even later. Without `sent_at`,
--   `available_at` is the best estimate of the send time. Only text counts as old, because SQLite accepts any value and sorts
--   every number before any text.
SELECT "event_id" AS event_id,
    CAST("available_at" AS TEXT) AS due_at,
    CAST("available_at" AS TEXT) AS dated, -- ? !sent_at
-- ? sent_at: CAST(COALESCE("sent_at", "available_at") AS TEXT) AS dated,
    "available_at" < ? AS old -- ? !sent_at
-- ? sent_at: (typeof(COALESCE("sent_at", "available_at")) = 'text' AND COALESCE("sent_at", "available_at") < ?) AS old
FROM "outbox_event"
WHERE "status" = 'SENT'
    AND typeof("available_at") = 'text'
    AND typeof("event_id") = 'text' -- ? !id_number !id_bytes
-- ? id_number: AND typeof("event_id") = 'integer'
-- ? id_bytes: AND typeof("event_id") = 'blob' AND length("event_id") = 16
    AND "available_at" < ?
-- ? after: AND "available_at" >= ? AND ("available_at" > ? OR "event_id" > ?)
ORDER BY "available_at", "event_id"
LIMIT ?;
