-- Purpose: selects and locks due events for a claim, oldest first.
-- Locks: the rows read, in (available_at, event_id) order; at most LIMIT of them.
-- Index: the pending index (status, available_at, event_id), without a sort, which in MySQL would lock every due row. The hint
--   makes MySQL use it despite missing statistics; it is ignored on MariaDB or if the index is absent.
-- Guards: SKIP LOCKED, so that relays and operators never wait for each other.
SELECT @index_hint(due, "idx_pending") @lane_columns @claim_columns
FROM "outbox_event" AS due @ignore_order_index
WHERE @is_due @then_plan_anew
ORDER BY @by_due_time(due)
LIMIT :limit
@skip_locked;
