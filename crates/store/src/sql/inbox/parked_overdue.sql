-- Purpose: counts one consumer's parked messages, and returns for how long all retries have been due and not leased.
-- Locks: none.
-- Index: any that starts with "consumer_name".
SELECT COUNT(*) AS deliveries,
    @micros_between(MAX(CASE WHEN "reason" <> 'BEHIND' THEN COALESCE("locked_until", "due_at") END), @now) AS overdue_micros
FROM "consign_parked_delivery"
WHERE "consumer_name" = :consumer
    AND @is_waiting_message;
