-- Purpose: PostgreSQL's spellings of the portable macros.
-- Why: now() stands still from BEGIN on, so a lease would begin before the wait for a lock. A single timestamp of 'infinity'
--   would fail a whole statement without isfinite(). Foreign keys that refer to a row do not conflict with FOR NO KEY UPDATE.
--   Any error aborts the transaction, so a taken key must not raise one. date_part() avoids the slow NUMERIC result of EXTRACT,
--   and is exact to the microsecond for spans of up to 136 years.

-- @define now
statement_timestamp()
-- @define micros_between(start, end)
CASE WHEN isfinite({start}) AND isfinite({end}) THEN CAST(date_part('epoch', {end} - {start}) * 1000000 AS BIGINT) END
-- @define epoch_micros(time)
@micros_between(TIMESTAMPTZ 'epoch', {time})

-- @define printed(time)
to_char({time}, 'YYYY-MM-DD HH24:MI:SS.US')
-- @define utc_printed(time)
@printed({time} AT TIME ZONE 'UTC')
-- @define timestamp(text)
CAST({text} AS TIMESTAMPTZ)
-- @define utc_timestamp(text)
(CAST({text} AS TIMESTAMP) AT TIME ZONE 'UTC')

-- @define for_update
FOR NO KEY UPDATE

-- @define unless_taken(key)
ON CONFLICT ({key}) DO NOTHING
