-- Purpose: returns the event ids in a consumer's last markers by key.
-- Locks: none.
-- Index: primary key, backwards, at most LIMIT entries.
SELECT "consumer_name" AS consumer_name
-- ? event_id: , @text("event_id") AS event_id
FROM "consumed_operation"
WHERE "consumer_name" = :consumer
ORDER BY "business_key" DESC
LIMIT :limit;
