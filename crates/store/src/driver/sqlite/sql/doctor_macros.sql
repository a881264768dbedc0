-- Purpose: SQLite's spellings of the macros for `doctor`.
-- Why: SQLite cannot change a column's default.

-- @define tomorrow
strftime('%Y-%m-%d %H:%M:%f000', 'now', '+1 day')
-- @define and_set_default(column, value)
-- @define repair_due_times
"available_at" = COALESCE(strftime('%Y-%m-%d %H:%M:%f000', "available_at", 'auto'), @now)
    WHERE "status" = 'NEW' AND "available_at" NOT GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9] [0-9][0-9]:*'
