-- Purpose: computes the cut-off for a purge of markers, as a timestamp and as Unix time. It is computed once, so that the purge
--   ends.
-- Locks: none.
SELECT @printed(moment) AS applied_before,
    @epoch_micros(moment) AS cutoff_micros
FROM (SELECT @before(@now, :retention) AS moment) AS purge_limit;
