-- Purpose: returns a consumer's parked messages with this business key or message id.
-- Locks: none.
-- Index: a prefix of the unique key on consumer and digest. It reads all parked messages of the consumer.
SELECT "business_key" AS business_key,
    "message_id" AS message_id,
    "detail" AS detail,
    @integer("attempts") AS attempts,
    @next_try AS due_at
FROM "consign_parked_delivery"
WHERE "consumer_name" = :consumer
    AND @is_waiting_message
    AND ("business_key" = :name OR "message_id" = :name)
LIMIT 100;
