-- Purpose: returns the outcome of the last SENT row, which shows whether a relay or another program has sent it.
-- Locks: none.
-- Index: the end of the SENT range of `idx_pending`.
SELECT @index_hint(listed, "idx_pending")
-- ? last_outcome: @text("last_outcome") AS last_outcome
-- ? !last_outcome: NULL AS last_outcome
FROM "outbox_event" AS listed @ignore_order_index
WHERE "status" = 'SENT'
ORDER BY listed."available_at" DESC
LIMIT 1;
