-- Purpose: returns which event a consumer applied for a business key, and when.
-- Locks: none.
-- Index: primary key.
SELECT "consumer_name" AS consumer_name
-- ? event_id: , CAST("event_id" AS TEXT) AS event_id
-- ? applied_at: , CAST("applied_at" AS TEXT) AS applied_at
FROM "consumed_operation"
WHERE "consumer_name" = ?
    AND "business_key" = ?;
