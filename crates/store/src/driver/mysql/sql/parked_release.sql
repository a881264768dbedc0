-- Purpose: makes a consumer's HELD messages (failed, possibly for a systemic cause) due now.
-- Locks: the consumer's rows that are not due yet, in `due_at` order.
-- Index: `idx_due`.
-- Why: there may be hundreds of thousands of rows, so the caller repeats this in limited batches.
UPDATE `consign_parked_delivery` FORCE INDEX (`idx_due`)
SET `due_at` = NOW(6)
WHERE `consumer_name` = :consumer
    AND `due_at` > NOW(6)
    AND `reason` = 'HELD'
LIMIT 1000;
