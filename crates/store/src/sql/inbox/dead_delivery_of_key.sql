-- Purpose: returns a consumer's open and discarded dead letters with this business key or message id.
-- Locks: none.
-- Index: a prefix of the unique key on consumer and digest. It reads all dead letters of the consumer.
SELECT "business_key" AS business_key,
    "message_id" AS message_id,
    "reason" AS reason,
    @printed("last_seen_at") AS last_seen_at,
    "resolution" AS resolution,
    "id" AS id
FROM "consign_dead_delivery"
WHERE "consumer_name" = :consumer
    AND ("business_key" = :name OR "message_id" = :name)
    AND COALESCE("resolution", 'discarded') = 'discarded'
LIMIT 100;
