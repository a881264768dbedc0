-- Purpose: reads due events for the leader of a table with the order index (exclusive mode), each with its checksum. With
--   `horizon`, these are the next rows of a backlog. Otherwise the leader sorts the rows, and discards a full page.
-- Needs: order_index
-- Locks: none. The order needs one snapshot, which a locking read does not have in MySQL.
-- Index: the order index with `horizon`, and otherwise the pending index; never a sort.
-- Guards: `has_stray_claims` comes from the same snapshot, so an earlier row cannot hide by going from SENDING to NEW.
--   Its ORDER BY keeps the planner on the pending index. COALESCE keeps the lists away from the index.
SELECT
-- ? !horizon: @index_hint(due, "idx_pending")
    @integer(due."sequence") AS position,
    @integer(@checksum) AS checksum,
    @may_be_locked AS may_be_locked,
    (SELECT @index_hint(claimed, "idx_pending") 1 FROM "outbox_event" AS claimed
        WHERE claimed."status" = 'SENDING' AND NOT COALESCE(@token IN (:tokens), FALSE)
        ORDER BY claimed."available_at" LIMIT 1) IS NOT NULL AS has_stray_claims,
    @claim_columns
FROM "outbox_event" AS due
-- ? horizon: @use_order_index
WHERE NOT COALESCE(due."sequence" IN (:sequences), FALSE)
-- ? excluding_types: AND NOT (COALESCE(@exact_bytes(due."event_type") IN (:types), FALSE)
-- ? excluding_types destination:     AND due."destination" IS NULL
-- ? excluding_types: )
-- ? !horizon: AND @is_due
-- ? !horizon: ORDER BY due."available_at"
-- ? horizon: AND @is_in_order_index AND @order_index_key > :first AND @order_index_key <= :last
-- ? horizon: AND due."available_at" <= @now AND @usable_id(due."event_id")
-- ? horizon: @in_lanes(due, @lane_of(due))
-- ? horizon: ORDER BY @order_index_key
LIMIT :limit;
