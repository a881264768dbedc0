-- Purpose: lists the consumers that have parked messages.
-- Locks: none.
-- Index: any index that starts with "consumer_name".
SELECT DISTINCT "consumer_name" AS consumer_name
FROM "consign_parked_delivery"
ORDER BY "consumer_name"
LIMIT 1000;
