-- Purpose: counts one consumer's parked messages, and returns for how long all of them have been due and not leased.
-- Locks: none.
-- Index: any that starts with "consumer_name".
SELECT COUNT(*) AS deliveries,
    @micros_between(MAX(COALESCE("locked_until", "due_at")), @now) AS overdue_micros
FROM "consign_parked_delivery"
WHERE "consumer_name" = :consumer;
