-- Purpose: like ordered_chain.sql, but for many aggregates in one query plan, with the same row limit for each.
-- Locks: none; ordered_lock.sql locks the chosen rows afterwards.
-- Index: the primary key for the heads, `idx_aggregate` up to LIMIT for each, the primary key for the rows.
-- Guards: one statement, as in ordered_chain.sql.
-- Why: each branch of a UNION is planned on every execution: 128 chains of five rows took 110 ms instead of 13 ms. Only ids are
--   materialised per head. Requires MySQL 8.0.14 or later; MariaDB has no LATERAL.
SELECT follower.`event_id` AS event_id,
    chain.head AS head,
    EXISTS (SELECT 1 FROM `outbox_event` AS sending FORCE INDEX (`idx_aggregate`)
        WHERE sending.`aggregate_id` = follower.`aggregate_id`
-- ? aggregate_type: AND sending.`aggregate_type` <=> follower.`aggregate_type`
            AND sending.`status` = 'SENDING') AS held,
    0 AS dead, -- ? !block
-- ? block: EXISTS (SELECT 1 FROM `outbox_event` AS any_dead WHERE any_dead.`status` = 'DEAD')
-- ? block: AND EXISTS (SELECT 1 FROM `outbox_event` AS dead FORCE INDEX (`idx_aggregate`)
-- ? block: WHERE dead.`aggregate_id` = follower.`aggregate_id` AND dead.`status` = 'DEAD'
-- ? block_typed: AND dead.`aggregate_type` <=> follower.`aggregate_type`
-- ? block_sequence: AND dead.`sequence` < follower.`sequence`
-- ? block_created: AND (COALESCE(dead.`created_at`, '1000-01-01'), dead.`event_id`)
-- ? block_created: < (COALESCE(follower.`created_at`, '1000-01-01'), follower.`event_id`)
-- ? block: ) AS dead,
    TIMESTAMPDIFF(MICROSECOND, NOW(6), follower.`available_at`) AS wait_micros,
    OCTET_LENGTH(follower.`payload`) AS payload_bytes,
    COALESCE(follower.`attempts`, 0) AS attempts,
    follower.`locked_until` IS NOT NULL AS swept -- ? !last_outcome
-- ? last_outcome: COALESCE(follower.`last_outcome` = 'swept', 0) AS swept
FROM (
    SELECT head.`event_id` AS head, link.event_id AS event_id
    FROM `outbox_event` AS head
    JOIN LATERAL (
        SELECT earliest.`event_id` AS event_id
        FROM `outbox_event` AS earliest FORCE INDEX (`idx_aggregate`)
        WHERE earliest.`aggregate_id` = head.`aggregate_id`
-- ? aggregate_type: AND earliest.`aggregate_type` <=> head.`aggregate_type`
            AND earliest.`status` = 'NEW'
        ORDER BY earliest.`aggregate_id`
            , earliest.`created_at`, earliest.`event_id` -- ? !sequence
-- ? sequence: , earliest.`sequence`
        LIMIT ?
    ) AS link
    WHERE head.`event_id` IN (?)
) AS chain
JOIN `outbox_event` AS follower ON follower.`event_id` = chain.event_id
ORDER BY chain.head
    , follower.`created_at`, follower.`event_id` -- ? !sequence
-- ? sequence: , follower.`sequence`
;
