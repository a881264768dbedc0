-- Purpose: inserts a ROLLED_BACK marker for a transaction that did not commit in time, which also stops it from committing.
-- Locks: the new row. If an open transaction has inserted the key, this waits up to the lock timeout.
-- Guards: the primary key. A prior SELECT would not be enough, because the transaction could commit in between.
INSERT INTO "consign_transaction" (
    "transaction_key",
    "state",
    "topic",
    "attempts",
    "created_at",
    "due_at"
)
VALUES (
    :key,
    'ROLLED_BACK',
    :topic,
    0,
    @utc_now,
    @utc_now
)
@unless_taken("transaction_key");
