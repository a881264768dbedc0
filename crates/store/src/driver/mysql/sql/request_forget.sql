-- Purpose: clears the oldest expired responses. With `markers`, deletes the oldest keys whose response is already cleared.
-- Locks: the changed rows, at most LIMIT.
-- Index: `idx_age`, in order.
UPDATE `consign_idempotency` SET `spent` = TRUE, `status` = NULL, `headers` = NULL, `body` = NULL -- ? !markers
-- ? markers: DELETE FROM `consign_idempotency`
WHERE `spent` = ? AND `created_at` < UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND ORDER BY `created_at` LIMIT ?;
