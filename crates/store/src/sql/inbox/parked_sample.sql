-- Purpose: returns a consumer's parked messages that are due first, with their last errors.
-- Locks: none.
-- Index: (consumer_name, due_at), up to the last message that is returned.
SELECT COALESCE("message_id", "business_key") AS trace_id,
    "reason" AS reason,
    "detail" AS detail,
    @micros_between("parked_at", @now) AS age_micros
FROM "consign_parked_delivery"
WHERE "consumer_name" = :consumer
    AND @is_waiting_message
ORDER BY "due_at"
LIMIT :limit;
