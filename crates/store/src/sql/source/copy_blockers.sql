-- Purpose: returns which of the `listed` aggregates have unfinished events in a retry table, or whether any aggregate has.
-- Needs: consign_copy
-- Locks: none.
-- Index: `idx_aggregate` for listed aggregates, and otherwise `idx_pending`.
-- Guards: a dead letter is unfinished only if it must `block` its aggregate.
SELECT
    @text("aggregate_id") AS aggregate_id,
-- ? aggregate_type: @text("aggregate_type") AS aggregate_type,
-- ? !aggregate_type: NULL AS aggregate_type,
    CASE WHEN "status" = 'DEAD' THEN 1 ELSE 0 END AS is_dead
FROM "outbox_event" AS unfinished
-- ? block: WHERE "status" IN ('NEW', 'SENDING', 'DEAD') AND ("status" <> 'DEAD' OR @is_in_order(unfinished))
-- ? !block: WHERE "status" IN ('NEW', 'SENDING')
-- ? listed: AND "aggregate_id" IN (:aggregate_ids) GROUP BY "aggregate_id", "status"
-- ? listed aggregate_type: , "aggregate_type"
-- ? !listed: LIMIT 1
;
