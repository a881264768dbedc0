-- Purpose: selects due parked messages for leasing, oldest first.
-- Locks: the index entries and rows read, in (due_at, id) order. READ COMMITTED unlocks leased rows at once.
-- Index: `idx_due`, without a sort, which would lock every due row. consign owns the table, so FORCE INDEX is safe.
-- Guards: SKIP LOCKED, so that consumers never wait for each other. Rows with a live lease are skipped.
SELECT `id` AS id
FROM `consign_parked_delivery` FORCE INDEX (`idx_due`)
WHERE `consumer_name` = ?
    AND `due_at` <= NOW(6)
    AND (`locked_until` IS NULL OR `locked_until` <= NOW(6))
ORDER BY `due_at`, `id`
LIMIT ?
FOR UPDATE SKIP LOCKED;
