-- Purpose: inserts the COMMITTED marker of a transactional message, inside the producer's local transaction.
-- Locks: the write lock, until that transaction ends. transaction_fence.sql waits for it.
-- Guards: the primary key. A rollback marker makes this fail.
INSERT INTO "consign_transaction" (
    "transaction_key",
    "state",
    "topic",
    "event_id",
    "event_type",
    "business_key",
    "headers",
    "payload",
    "payload_digest",
    "attempts",
    "created_at",
    "due_at"
)
VALUES (
    ?,
    'COMMITTED',
    ?,
    ?,
    ?,
    ?,
    ?,
    ?,
    ?,
    0,
    strftime('%Y-%m-%d %H:%M:%f000', 'now'),
    strftime('%Y-%m-%d %H:%M:%f000', 'now', ?)
);
