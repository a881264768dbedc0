-- Purpose: returns the earliest NEW events of a few aggregates in order, and whether a SENDING or DEAD event blocks them. Each
--   aggregate is identified by its first event (the head).
-- Locks: none; ordered_lock.sql locks the chosen rows afterwards.
-- Index: the primary key for the head, then `idx_aggregate` up to LIMIT.
-- Guards: one statement reads all statuses, so that a row that goes from NEW to SENDING and back is never missed.
-- @row UNION ALL
(SELECT follower.`event_id` AS event_id,
    head.`event_id` AS head,
    EXISTS (SELECT 1 FROM `outbox_event` AS sending FORCE INDEX (`idx_aggregate`)
        WHERE sending.`aggregate_id` = head.`aggregate_id`
-- ? aggregate_type: AND sending.`aggregate_type` <=> head.`aggregate_type`
            AND sending.`status` = 'SENDING') AS held,
    0 AS dead, -- ? !block
-- ? block: EXISTS (SELECT 1 FROM `outbox_event` AS dead FORCE INDEX (`idx_aggregate`)
-- ? block: WHERE dead.`aggregate_id` = head.`aggregate_id` AND dead.`status` = 'DEAD'
-- ? block_typed: AND dead.`aggregate_type` <=> head.`aggregate_type`
-- ? block_sequence: AND dead.`sequence` < follower.`sequence`
-- ? block_created: AND (COALESCE(dead.`created_at`, '1000-01-01'), dead.`event_id`)
-- ? block_created: < (COALESCE(follower.`created_at`, '1000-01-01'), follower.`event_id`)
-- ? block: ) AS dead,
    TIMESTAMPDIFF(MICROSECOND, NOW(6), follower.`available_at`) AS wait_micros,
    OCTET_LENGTH(follower.`payload`) AS payload_bytes,
    COALESCE(follower.`attempts`, 0) AS attempts,
    follower.`locked_until` IS NOT NULL AS swept -- ? !last_outcome
-- ? last_outcome: COALESCE(follower.`last_outcome` = 'swept', 0) AS swept
FROM `outbox_event` AS head
JOIN `outbox_event` AS follower FORCE INDEX (`idx_aggregate`)
    ON follower.`aggregate_id` = head.`aggregate_id`
-- ? aggregate_type: AND follower.`aggregate_type` <=> head.`aggregate_type`
        AND follower.`status` = 'NEW'
WHERE head.`event_id` = ?
-- ? repeats: AND head.`status` = 'NEW'
    AND follower.`event_id` IS NOT NULL
ORDER BY
    follower.`created_at`, follower.`event_id` -- ? !sequence
-- ? sequence: follower.`sequence`
LIMIT ?)
-- @end
;
