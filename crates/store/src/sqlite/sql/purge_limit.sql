-- Purpose: the date before which markers are old, once for a whole purge, so that it ends; also as an instant.
-- Locks: none.
SELECT moment AS applied_before,
    CAST(ROUND((julianday(moment) - 2440587.5) * 86400000.0) AS INTEGER) * 1000 AS cutoff_micros
FROM (SELECT strftime('%Y-%m-%d %H:%M:%f000', 'now', ?) AS moment);
