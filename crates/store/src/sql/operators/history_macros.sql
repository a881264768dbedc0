-- Purpose: how history_add.sql combines a slot's stored values with new ones.

-- The stored value, or NULL if it belongs to an earlier turn of the ring.
-- @define history_kept(column)
CASE WHEN @old("consign_history", "began_micros") = @new("began_micros") THEN @old("consign_history", {column}) END
-- @define history_sum(column)
{column} = COALESCE(@history_kept({column}), 0) + @new({column})
-- @define history_peak(column)
{column} = COALESCE(@greatest(@history_kept({column}), @new({column})), @history_kept({column}), @new({column}))
