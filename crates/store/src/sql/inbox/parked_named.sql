-- Purpose: reads the parked message that an operator names by its id or, if it has none, by its business key.
-- Locks: none.
-- Index: (consumer_name, due_at). It reads the consumer's parked messages until one matches.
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
    "due_at" <= @now AS overdue
FROM "consign_parked_delivery"
WHERE "consumer_name" = :consumer
    AND COALESCE("message_id", "business_key") = :name
ORDER BY "due_at"
LIMIT 1;
