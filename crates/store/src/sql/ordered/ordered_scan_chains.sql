-- Purpose: replaces ordered_chain.sql on a table without `idx_aggregate`.
-- Locks: none; ordered_lock.sql locks the chosen rows afterwards.
-- Index: `idx_pending`. Every claim reads all unfinished rows, which `doctor` reports.
-- Guards: one statement, for one consistent snapshot.
@scanned_rows
    AND waiting.head IN (:heads)
    AND waiting.place <= :length
ORDER BY waiting.head, waiting.place;
