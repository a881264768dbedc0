-- Purpose: returns how many rows the server has deleted from a table, in committed and rolled-back transactions alike. Returns
--   no row if the server does not count them.
-- Locks: none.
-- Why: each server counts for itself, so `server` tells them apart after a failover. The counter has no delay.
SELECT CAST(CONCAT(@@hostname, ':', @@port, ':', @@server_id) AS CHAR) AS server,
    CAST(COALESCE((SELECT SUM(COUNT_DELETE) FROM performance_schema.table_io_waits_summary_by_table
        WHERE OBJECT_SCHEMA = COALESCE(:schema, DATABASE()) AND OBJECT_NAME = :name), 0) AS SIGNED) AS deletes,
    CAST(0 AS SIGNED) AS delay_seconds
FROM DUAL
WHERE @@performance_schema = 1;
