-- Purpose: returns the highest sequence of the NEW events, at which the leader's next pass ends (exclusive mode).
-- Needs: order_index
-- Locks: none.
-- Index: the last entry of the order index.
SELECT @integer(due."sequence") AS position
FROM "outbox_event" AS due @use_order_index
WHERE @is_in_order_index
ORDER BY @order_index_key DESC
LIMIT 1;
