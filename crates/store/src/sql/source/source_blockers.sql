-- Purpose: lists the pending rows of some aggregates in their order, so that the leader sees which rows of a page would overtake
--   an earlier one. Unlike a read, it includes the rows that are scheduled or skipped.
-- Needs: source_table
-- Locks: none.
-- Index: that of source_read.sql, from the start to the page's last row. It is not `bounded` if that row's sequence is NULL.
SELECT @source_id AS event_id, @order_key AS order_key
FROM @searched_table
WHERE TRUE
-- ? bounded: AND @sequence <= :after0
-- ? excluding: AND @is_not_held
    AND COALESCE(@order_key IN (:aggregates), FALSE)
    AND @is_unsent
ORDER BY @sort_columns;
