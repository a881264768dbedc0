-- Purpose: SQLite's spellings of the inbox macros.
-- Why: only timestamps in the sortable text format can be compared, because SQLite accepts any value and sorts every number
--   before any text.

-- @define is_dated(time)
typeof({time}) = 'text' AND {time} GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9] [0-9][0-9]:[0-9][0-9]*'
-- @define is_undated(time)
{time} IS NULL
-- @define follows_marker
"consumer_name" >= :consumer AND ("consumer_name", "business_key") > (:consumer, :key)
