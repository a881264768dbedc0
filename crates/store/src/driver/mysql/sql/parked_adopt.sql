-- Purpose: reassigns parked unhandled messages to a consumer that handles their event type, and makes them due.
-- Locks: the unhandled messages of these types, in `due_at` order.
-- Index: `idx_due`.
-- Guards: rows with a live lease are skipped. IGNORE skips a message that is already parked for this consumer; it is reassigned
--   after that duplicate is gone.
UPDATE IGNORE `consign_parked_delivery` FORCE INDEX (`idx_due`)
SET `consumer_name` = :consumer,
    `due_at` = NOW(6)
WHERE `consumer_name` = :unhandled
    AND `message_type` IN (:event_types)
    AND (`locked_until` IS NULL OR `locked_until` <= NOW(6))
LIMIT 500;
