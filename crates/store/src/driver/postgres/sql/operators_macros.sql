-- Purpose: PostgreSQL's spellings of the operators' macros.
-- Why: to_char prints NULL for 'infinity'. The result of textin has the default collation, which yields to that of a column.

-- @define is_time(value)
isfinite({value})
-- @define textual(value)
@text({value})
-- @define exact(text)
{text} COLLATE "C"
-- @define uncollated(text)
textin(textout({text}))
-- @define payload_prefix(payload, length)
-- ? json: @left(@text({payload}), {length})
-- ? !json: @left({payload}, {length})
