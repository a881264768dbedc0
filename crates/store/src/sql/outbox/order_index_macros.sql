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

-- With `available_at` in the index, MariaDB would choose it for claims, and sort all due rows.

-- @define order_index_definition
("status", "sequence")

-- The statement that `doctor` suggests for an existing table. It does not block writes.

-- @define add_order_index
CREATE INDEX "idx_order" ON "outbox_event" @order_index_definition
