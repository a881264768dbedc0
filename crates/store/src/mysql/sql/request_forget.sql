-- Purpose: drops the oldest answers; with `markers` deletes the oldest markers that have none any more.
-- Locks: the rows it changes, at most LIMIT.
-- Index: `idx_age`, in order.
UPDATE `consign_idempotency` SET `spent` = TRUE, `status` = NULL, `headers` = NULL, `body` = NULL -- ? !markers
-- ? markers: DELETE FROM `consign_idempotency`
WHERE `spent` = ? AND `created_at` < UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND ORDER BY `created_at` LIMIT ?;
