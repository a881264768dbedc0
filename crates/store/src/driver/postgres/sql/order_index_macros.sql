-- Purpose: PostgreSQL's spellings of the macros of the order index.
-- Why: there are no index hints, and the statistics of an outbox are usually stale. `+ 0` keeps the leader off the unique key on
--   "sequence", where it would pass every SENT row. IS TRUE keeps claims off this index, where they would sort a backlog.
--   introspect_order_index.sql recognises exactly this definition.

-- @define is_in_order_index
(due."status" = 'NEW') IS TRUE
-- @define order_index_key
(due."sequence" + 0)
-- @define order_index_definition
(("sequence" + 0), "available_at") WHERE ("status" = 'NEW') IS TRUE
