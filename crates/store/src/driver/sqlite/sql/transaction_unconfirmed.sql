-- Purpose: selects committed transactions whose message has not been found yet and that are due for a check, oldest first.
-- Locks: the write lock, held until transaction_put_off.sql has postponed the rows in the same transaction.
-- Index: `consign_transaction_open`, in order.
SELECT "transaction_key" AS transaction_key,
    "topic" AS topic,
    "event_id" AS event_id,
    "event_type" AS event_type,
    "business_key" AS business_key,
    "headers" AS headers,
    "payload" AS payload,
    "payload_digest" AS payload_digest,
    CAST("attempts" AS INTEGER) AS attempts,
    CAST(ROUND((julianday('now') - julianday("created_at")) * 86400000.0) AS INTEGER) * 1000 AS age_micros
FROM "consign_transaction"
WHERE "confirmed_at" IS NULL
    AND "state" = 'COMMITTED'
    AND "due_at" <= strftime('%Y-%m-%d %H:%M:%f000', 'now')
ORDER BY "due_at"
LIMIT ?;
