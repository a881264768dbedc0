-- Purpose: counts parked messages.
-- Locks: none.
SELECT COUNT(*)
FROM "consign_parked_delivery"
WHERE @is_waiting_message;
