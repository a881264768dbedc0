-- Purpose: SQLite's spellings of the macros for source tables.
-- Why: SQLite has no hash function, so the relay computes checksums, and reads every payload for that.

-- @define is_read
@payload_size(@payload) <= :bytes_max

-- @define row_key
-- ? id_bytes: LOWER(HEX(@id_value))
-- ? !id_bytes: SUBSTR(@text(@id_value), 1, 255)

-- @define exact_bytes(value)
CAST({value} AS BLOB)
-- @define order_key
SUBSTR(@exact_bytes(COALESCE(@aggregate_type, '') || '/' || @aggregate_id), 1, 1024)

-- @define ago_begin
strftime('%Y-%m-%d %H:%M:%f000', 'now', printf('%.3f seconds', -(
-- @define ago_end
) / 1000000.0))

-- A column of any type may hold a Unix time, as Prisma writes it. Go writes a zone's name after the time.

-- @define stored_time(value)
CASE WHEN typeof({value}) = 'integer' THEN @unix_time({value})
    ELSE COALESCE(strftime('%Y-%m-%d %H:%M:%f000', {value}), strftime('%Y-%m-%d %H:%M:%f000', SUBSTR({value}, 1, 19))) END
-- @define unix_time(value)
strftime('%Y-%m-%d %H:%M:%f000', @unix_seconds({value}), 'unixepoch')

-- A partial index applies only if its condition is spelled alike, and most are written with numbers.

-- @define true
1
-- @define false
0

-- @define json_object(pairs)
json_object({pairs})
-- @define json_field(json, path)
CASE WHEN json_valid({json}) THEN json_extract({json}, '$.' || {path}) END
-- @define skip_undeletable
-- @define explain
EXPLAIN QUERY PLAN
