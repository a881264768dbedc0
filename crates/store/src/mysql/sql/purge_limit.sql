-- Purpose: the date before which markers are old, once for a whole purge, so that it ends; also as an instant.
-- Locks: none.
SELECT DATE_FORMAT(moment, '%Y-%m-%d %H:%i:%s.%f') AS applied_before,
    CAST(UNIX_TIMESTAMP(moment) * 1000000 AS SIGNED) AS cutoff_micros
FROM (SELECT NOW(6) - INTERVAL ? MICROSECOND AS moment) AS purge_limit;
