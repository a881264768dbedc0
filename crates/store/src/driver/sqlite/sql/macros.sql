-- Purpose: SQLite's spellings of the portable macros.
-- Why: timestamps are text in UTC, and the clock has milliseconds. Offsets are rounded up, so that nothing is due or expires
--   early. A write transaction locks the whole file, so there are no row locks.

-- @define now
strftime('%Y-%m-%d %H:%M:%f000', 'now')
-- @define after(time, offset)
strftime('%Y-%m-%d %H:%M:%f000', {time}, '+' || ((MAX({offset}, 0) + 999) / 1000 / 1000.0) || ' seconds')
-- @define before(time, offset)
strftime('%Y-%m-%d %H:%M:%f000', {time}, '-' || ((MAX({offset}, 0) + 999) / 1000 / 1000.0) || ' seconds')
-- @define micros_between(start, end)
(CAST(ROUND((julianday({end}) - julianday({start})) * 86400000.0) AS INTEGER) * 1000)
-- @define from_epoch(seconds)
datetime({seconds}, 'unixepoch')
-- @define epoch_micros(time)
@micros_between('1970-01-01', {time})

-- @define bytes(value)
CAST({value} AS BLOB)
-- @define integer(value)
CAST({value} AS INTEGER)
-- @define same(left, right)
{left} IS {right}
-- @define least(left, right)
MIN({left}, {right})
-- @define greatest(left, right)
MAX({left}, {right})
-- @define contains(text, part)
instr({text}, {part}) > 0

-- @define for_update
-- @define skip_locked
-- @define for_share

-- After ANALYZE, the planner takes every status to be as common as that of the sent rows.

-- @define rarely
unlikely
