-- Purpose: PostgreSQL's spellings of the inbox macros.
-- Why: '-infinity' is older than any cut-off, but says nothing about when a marker was written.

-- @define is_dated(time)
isfinite({time})
