-- Purpose: returns the oldest unresolved dead letters with a given reason.
-- Locks: none.
-- Index: the one on "id", in order.
SELECT "consumer_name" AS consumer_name,
    COALESCE("message_id", "business_key") AS trace_id,
    @micros_between("first_seen_at", @now) AS age_micros
FROM "consign_dead_delivery" @force_index("idx_id")
WHERE "id" > 0
    AND "resolved_at" IS NULL
    AND "reason" = :reason
ORDER BY "id"
LIMIT :limit;
