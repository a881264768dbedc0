-- Purpose: selects committed transactions whose message has not been found yet and that are due for a check, oldest first.
-- Locks: the returned rows, until transaction_put_off.sql has postponed them in the same transaction.
-- Index: `idx_open`, in order.
-- Guards: SKIP LOCKED, so that concurrent instances take different rows.
SELECT "transaction_key" AS transaction_key,
    "topic" AS topic,
    "event_id" AS event_id,
    "event_type" AS event_type,
    "business_key" AS business_key,
    "headers" AS headers,
    "payload" AS payload,
    "payload_digest" AS payload_digest,
    @integer("attempts") AS attempts,
    @micros_between("created_at", @utc_now) AS age_micros
FROM "consign_transaction" @force_index("idx_open")
WHERE "confirmed_at" IS NULL
    AND "state" = 'COMMITTED'
    AND "due_at" <= @utc_now
ORDER BY "due_at"
LIMIT :limit
@skip_locked;
