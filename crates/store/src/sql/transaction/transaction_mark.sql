-- Purpose: inserts the COMMITTED marker of a transactional message, inside the producer's local transaction.
-- Locks: the new row, until that transaction ends. transaction_fence.sql waits for it.
-- Guards: the primary key. A rollback marker prevents the insert, even if the transaction's snapshot does not show it.
-- Why: timestamps are UTC, regardless of the producer's session time zone.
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
    :key,
    'COMMITTED',
    :topic,
    :event_id,
    :event_type,
    :business_key,
    :headers,
    :payload,
    :digest,
    0,
    @utc_now,
    @after(@utc_now, :delay)
)
@unless_taken("transaction_key");
