-- Purpose: returns which event a consumer applied for a business key, and when.
-- Locks: none.
-- Index: primary key.
SELECT "consumer_name" AS consumer_name
-- ? event_id: , @text("event_id") AS event_id
-- ? fingerprint: , @text("fingerprint") AS fingerprint
-- ? applied_at: , @printed("applied_at") AS applied_at
FROM "consumed_operation"
WHERE "consumer_name" = :consumer
    AND "business_key" = :key;
