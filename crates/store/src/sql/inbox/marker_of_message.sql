-- Purpose: returns the business key that a consumer has applied for a message id, for `consign trace`.
-- Locks: none.
-- Index: one on `event_id`, if the table has it. Otherwise it reads all markers of the consumer.
SELECT @text("business_key") AS business_key
FROM "consumed_operation"
WHERE "consumer_name" = :consumer
    AND "event_id" = :id
LIMIT 1;
