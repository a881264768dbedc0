-- Purpose: returns how many rows the server has deleted from a table and its partitions, in committed and rolled-back
--   transactions alike. Returns no row if the server does not count them.
-- Locks: none.
-- Why: each server counts for itself, so `server` tells them apart after a failover. An idle session reports its counts after
--   10 s, and may be slow to do so.
SELECT CAST(EXTRACT(EPOCH FROM pg_postmaster_start_time()) AS TEXT) AS server,
    CAST(SUM(pg_stat_get_tuples_deleted(id)) AS BIGINT) AS deletes,
    CAST(15 AS BIGINT) AS delay_seconds
FROM (SELECT to_regclass(:table) AS id UNION SELECT relid FROM pg_partition_tree(to_regclass(:table))) AS tables
HAVING current_setting('track_counts') = 'on' AND COUNT(id) > 0;
