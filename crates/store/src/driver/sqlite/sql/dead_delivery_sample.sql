-- Purpose: returns the oldest unresolved dead letters with a given reason.
-- Locks: none.
-- Index: primary key, in order.
SELECT "consumer_name" AS consumer_name,
    COALESCE("message_id", "business_key") AS trace_id,
    CAST(ROUND((julianday('now') - julianday("first_seen_at")) * 86400000.0) AS INTEGER) * 1000 AS age_micros
FROM "consign_dead_delivery"
WHERE "id" > 0
    AND "resolved_at" IS NULL
    AND "reason" = ?
ORDER BY "id"
LIMIT ?;
