-- Purpose: the macros of portable statements, in standard SQL. A driver's own macros.sql replaces those that its database
--   spells differently. An offset is an integer number of microseconds.

-- Clocks. Columns of the application's tables are compared with @now, which is in the session's time zone. Some of
-- consign's own tables use @utc_now, because processes with different time zones share them.

-- @define now
CURRENT_TIMESTAMP
-- @define utc_now
@now
-- @define after(time, offset)
({time} + {offset} * INTERVAL '1 microsecond')
-- @define before(time, offset)
({time} - {offset} * INTERVAL '1 microsecond')
-- @define micros_between(start, end)
CAST(EXTRACT(EPOCH FROM {end} - {start}) * 1000000 AS BIGINT)
-- @define seconds_between(start, end)
(@micros_between({start}, {end}) / 1000000)
-- @define from_epoch(seconds)
to_timestamp({seconds})
-- @define epoch_micros(time)
CAST(EXTRACT(EPOCH FROM {time}) * 1000000 AS BIGINT)
-- @define utc_epoch_micros(time)
@epoch_micros({time})

-- Timestamps are read and bound as text of the form 2026-01-31 23:59:59.123456.

-- @define printed(time)
@text({time})
-- @define utc_printed(time)
@printed({time})
-- @define timestamp(text)
{text}
-- @define utc_timestamp(text)
@timestamp({text})

-- Values.

-- @define text(value)
CAST({value} AS TEXT)
-- @define bytes(value)
{value}
-- @define integer(value)
CAST({value} AS BIGINT)
-- @define same(left, right)
{left} IS NOT DISTINCT FROM {right}
-- @define least(left, right)
LEAST({left}, {right})
-- @define greatest(left, right)
GREATEST({left}, {right})
-- @define left(value, length)
SUBSTR({value}, 1, {length})
-- @define concat(left, right)
({left} || {right})
-- @define contains(text, part)
POSITION({part} IN {text}) > 0

-- Locks and index hints.

-- @define for_update
FOR UPDATE
-- @define skip_locked
@for_update SKIP LOCKED
-- @define for_share
FOR SHARE
-- @define force_index(index)
-- @define ignore_index(index)
-- @define index_hint(alias, index)

-- Precedes a condition in parentheses that few rows meet, for a planner that takes such a hint.

-- @define rarely

-- Begins a DELETE of rows that are listed by their primary key.

-- @define delete_listed(table)
DELETE FROM {table}

-- Inserts. @upsert is followed by assignments, which read the rejected row with @new and the stored row with @old.
-- @unless_taken belongs to statements that `Query::insert_new` runs.

-- @define upsert(key)
ON CONFLICT ({key}) DO UPDATE SET
-- @define new(column)
excluded.{column}
-- @define old(table, column)
{table}.{column}
-- @define unless_taken(key)
