-- Purpose: returns the business key with which a message has conflicted, for `consign trace`.
-- Locks: none.
-- Index: a prefix of the unique key on consumer, key and digest. It reads all conflicts of the consumer.
SELECT "business_key" AS business_key
FROM "consign_conflict"
WHERE "consumer_name" = :consumer
    AND "event_id" = :name
LIMIT 1;
