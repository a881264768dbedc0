-- Purpose: returns the next SENT rows in `available_at` order, and whether each is old enough to purge.
-- Locks: none.
-- Index: the SENT range of `idx_pending`, in order. See claim_select.sql about the hint.
-- Guards: rows that became due after the cut-off are skipped, since they were sent even later. Without `sent_at`,
--   `available_at` is the best estimate of the send time.
SELECT @index_hint(listed, "idx_pending")
    "event_id" AS event_id,
    @cursor("available_at") AS due_at,
    @printed(@sent_or("available_at")) AS dated,
    (@is_time(@sent_or("available_at")) AND @sent_or("available_at") < @timestamp(:before)) AS old
FROM "outbox_event" AS listed
WHERE "status" = 'SENT'
    AND @is_time("available_at")
    AND @usable_id("event_id")
    AND "available_at" < @timestamp(:before)
-- ? after: AND @seek(>, @timestamp(:due_at), :id)
ORDER BY listed."available_at", listed."event_id"
LIMIT :limit;
