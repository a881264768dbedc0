-- Purpose: like claim_select.sql, but resumes where the last claim ended. An occasional claim_select.sql finds anything older.
-- Locks: the rows read, in (available_at, event_id) order; at most LIMIT of them.
-- Index: the pending index, without a sort.
-- Guards: SKIP LOCKED, so that relays and operators never wait for each other.
-- Why: a claim also reads the index entries of locked rows, and those that are kept for an old snapshot. Behind 100,000 of
--   them, a claim took MySQL 24 ms and 60 ms instead of 1.5 ms (handler counters do not show this).
SELECT @index_hint(due, "idx_pending") @lane_columns @claim_columns
FROM "outbox_event" AS due @ignore_order_index
WHERE @is_due_from_bookmark @then_plan_anew
ORDER BY due."status", due."available_at", due."event_id"
LIMIT :limit
@skip_locked;
