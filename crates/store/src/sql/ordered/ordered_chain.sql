-- Purpose: returns the earliest NEW events of a few aggregates in order, and whether a SENDING or DEAD event blocks them. Each
--   aggregate is identified by its first event (the head). Scheduled events are left out.
-- Locks: none; ordered_lock.sql locks the chosen rows afterwards.
-- Index: the key on event_id for the head, then `idx_aggregate` up to LIMIT.
-- Guards: one statement reads all statuses, so that a row that goes from NEW to SENDING and back is never missed.
-- @row UNION ALL
@union_branch (SELECT follower."event_id" AS event_id,
    head."event_id" AS head,
    @has_sending_row(head) AS held,
    FALSE AS dead, -- ? !block
-- ? block: @follows_dead(head, follower) AS dead,
    @link_columns(follower)
FROM "outbox_event" AS head
JOIN "outbox_event" AS follower @force_index("idx_aggregate")
    ON @same_aggregate(follower, head) AND follower."status" = 'NEW'
WHERE head."event_id" = :heads
-- ? repeats: AND head."status" = 'NEW'
    AND follower."event_id" IS NOT NULL
    AND NOT @is_scheduled(follower)
ORDER BY @aggregate_order(follower)
LIMIT :lengths)
-- @end
;
