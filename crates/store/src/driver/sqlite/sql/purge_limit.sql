-- Purpose: computes the cut-off for a purge, as a timestamp and as Unix time. It is computed once, so that the purge ends.
-- Locks: none.
SELECT moment AS applied_before,
    CAST(ROUND((julianday(moment) - 2440587.5) * 86400000.0) AS INTEGER) * 1000 AS cutoff_micros
FROM (SELECT strftime('%Y-%m-%d %H:%M:%f000', 'now', ?) AS moment);
