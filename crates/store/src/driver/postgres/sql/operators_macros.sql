-- Purpose: PostgreSQL's spellings of the operators' macros.
-- Why: a cursor keeps its UTC offset, because a purge would otherwise skip the hour that repeats when daylight saving time
--   ends. to_char prints NULL for 'infinity'. The result of textin has the default collation, which yields to that of a column.

-- @define cursor(time)
@text({time})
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
