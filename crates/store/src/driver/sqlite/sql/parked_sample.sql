-- Purpose: returns a consumer's parked messages that are due first, with their last errors.
-- Locks: none.
-- Index: the index on consumer_name and due_at, at most LIMIT entries.
SELECT COALESCE("message_id", "business_key") AS trace_id,
    "reason" AS reason,
    "detail" AS detail,
    CAST(ROUND((julianday('now') - julianday("parked_at")) * 86400000.0) AS INTEGER) * 1000 AS age_micros
FROM "consign_parked_delivery"
WHERE "consumer_name" = ?
ORDER BY "due_at"
LIMIT ?;
