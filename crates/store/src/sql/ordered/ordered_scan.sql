-- Purpose: replaces ordered_page.sql on a table without `idx_aggregate`.
-- Locks: none; ordered_lock.sql locks the chosen rows afterwards.
-- Index: `idx_pending`. Every claim reads all unfinished rows, which `doctor` reports.
-- Guards: one statement, for one consistent snapshot.
@scanned_rows
    AND waiting."available_at" <= @now
    @own_partitions(waiting)
    @in_lanes(waiting, waiting.lane)
ORDER BY @by_due_time(waiting)
LIMIT :limit;
