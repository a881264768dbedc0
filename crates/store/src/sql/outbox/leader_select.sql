-- Purpose: lists the ids of due events for the leader (exclusive mode), oldest first, including those that are in flight.
-- Needs: consign_partition
-- Locks: none.
-- Index: only the pending index, as in claim_select.sql.
SELECT @index_hint(due, "idx_pending") @lane_columns due."event_id" AS event_id
FROM "outbox_event" AS due
WHERE @is_due
ORDER BY @by_due_time(due)
LIMIT :limit;
