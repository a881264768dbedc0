-- Purpose: SQLite's spellings of the operators' macros.
-- Why: a column can hold a value of any type, and every number sorts before any text. A branch of a UNION can be in parentheses
--   only as a subquery.

-- @define seek(direction, time, id)
"available_at" {direction}= {time} AND ("available_at", "event_id") {direction} ({time}, {id})
-- @define is_time(value)
typeof({value}) = 'text'
-- @define exact(text)
{text} COLLATE BINARY
-- @define branch
SELECT * FROM

-- @define cell_raw(column)
typeof({column}), {column}
-- @define cell_printed(column)
@cell_raw({column})
