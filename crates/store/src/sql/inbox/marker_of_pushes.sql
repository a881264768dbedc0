-- Purpose: returns a push handler's markers that have one of the keys, or belong to one of the pushes.
-- Locks: none.
-- Index: the consumer's range of the primary key, or the index on `event_id`. Only `consign confirm` runs this.
SELECT "business_key" AS business_key
-- ? event_id: , @text("event_id") AS event_id
FROM "consumed_operation"
WHERE "consumer_name" = :consumer
    AND (
        "business_key" IN (:keys)
        OR "business_key" IN (:pushes)
-- ? event_id: OR @text("event_id") IN (:pushes)
    );
