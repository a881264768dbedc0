-- Purpose: MySQL's and MariaDB's spellings of the inbox macros.
-- Why: servers without strict mode store a zero date for an invalid value. Both servers seek the index with two comparisons,
--   but not with a row-value comparison.

-- @define is_dated(time)
YEAR({time}) > 0
-- @define follows_marker
("consumer_name" > :consumer OR ("consumer_name" = :consumer AND "business_key" > :key))
-- @define read_latest
@for_share
-- @define join_in_order
STRAIGHT_JOIN
