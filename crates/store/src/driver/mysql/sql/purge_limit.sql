-- Purpose: computes the cut-off for a purge, as a timestamp and as Unix time. It is computed once, so that the purge ends.
-- Locks: none.
SELECT DATE_FORMAT(moment, '%Y-%m-%d %H:%i:%s.%f') AS applied_before,
    CAST(UNIX_TIMESTAMP(moment) * 1000000 AS SIGNED) AS cutoff_micros
FROM (SELECT NOW(6) - INTERVAL ? MICROSECOND AS moment) AS purge_limit;
