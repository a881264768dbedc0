-- Purpose: the fragments that create and read the order index, which lists the NEW rows by sequence (exclusive mode). The
--   outbox has the alias `due` in a query.

-- A query reads the index if it has @use_order_index after the alias, selects by @is_in_order_index, and compares and sorts by
-- @order_index_key.

-- @define use_order_index
-- ? order_index: @force_index("idx_order")
-- @define is_in_order_index
due."status" = 'NEW'
-- @define order_index_key
due."sequence"

-- Keeps a query on the pending index. MariaDB has no optional hints, and would otherwise read all rows of a status from the
-- order index for a count, or lock and sort all due rows for a small claim.

-- @define ignore_order_index
-- ? order_index: @ignore_index("idx_order")

-- With `available_at`, the leader steps over scheduled events without reading their rows. Before schema version 5, the index
-- lacked that column.

-- @define order_index_definition
("status", "sequence", "available_at")

-- The statement that `doctor` suggests for that earlier index. It does not block writes.

-- @define replace_order_index
ALTER TABLE "outbox_event" DROP INDEX "idx_order", ADD INDEX "idx_order" @order_index_definition, ALGORITHM = INPLACE, LOCK = NONE
