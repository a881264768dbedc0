-- Purpose: locks and reads a failed parked message before it becomes a dead letter.
-- Locks: the row, so that no consumer leases it and no other operator skips it.
-- Index: primary key.
SELECT "id" AS id,
    "business_key" AS business_key,
    "message_id" AS message_id,
    "message_type" AS message_type,
    "source" AS source,
    "headers" AS headers,
    "payload" AS payload,
    "reason" AS reason,
    "detail" AS detail,
    @integer("attempts") AS attempts,
    @micros_between("parked_at", @now) AS age_micros,
    "due_at" <= @now AS overdue,
    ("locked_until" IS NOT NULL AND "locked_until" > @now) AS leased
FROM "consign_parked_delivery"
WHERE "id" = :id
    AND "consumer_name" = :consumer
    AND "reason" IN ('HELD', 'RETRY')
@for_update;
