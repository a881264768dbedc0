-- Purpose: returns, for each listed NEW event that is not scheduled, the event of its aggregate that it waits behind.
-- Locks: none.
-- Index: the key on `event_id`, and up to three lookups in `idx_aggregate` for each event.
SELECT waiting.consign_id AS event_id,
    waiting.consign_postponed AS is_postponed,
    blocker."event_id" AS blocker_id,
    COALESCE(blocker."status" = 'DEAD', FALSE) AS is_dead,
    COALESCE(blocker."status" = 'SENDING', FALSE) AS is_sending,
    @printed(blocker."available_at") AS due_at,
    @is_ready(blocker) AS is_ready,
    @has_attempts(blocker) AS has_attempts,
    @last_error_of(blocker) AS last_error
FROM (
    SELECT follower."event_id" AS consign_id,
        @is_wakeable(follower) AS consign_postponed,
        COALESCE(
-- ? block: (SELECT dead."event_id" FROM "outbox_event" AS dead
-- ? block:     WHERE @same_aggregate(dead, follower) AND dead."status" = 'DEAD'
-- ? block:         AND @is_dead_before(dead, follower) AND @is_in_order(dead)
-- ? block:     ORDER BY @aggregate_order(dead) LIMIT 1),
            (SELECT sending."event_id" FROM "outbox_event" AS sending
                WHERE @same_aggregate(sending, follower) AND sending."status" = 'SENDING'
                ORDER BY @aggregate_order(sending) LIMIT 1),
            (SELECT earlier."event_id" FROM "outbox_event" AS earlier
                WHERE @same_aggregate(earlier, follower) AND earlier."status" = 'NEW'
                    AND @goes_before(earlier, follower) AND NOT @is_scheduled(earlier)
                ORDER BY @aggregate_order(earlier) LIMIT 1)
        ) AS consign_blocker
    FROM "outbox_event" AS follower
    WHERE follower."event_id" IN (:ids)
        AND @recheck(follower."status" = 'NEW')
        AND NOT @is_scheduled(follower)
) AS waiting
LEFT JOIN "outbox_event" AS blocker ON blocker."event_id" = waiting.consign_blocker;
