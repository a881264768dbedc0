-- Purpose: inserts a ROLLED_BACK marker for a transaction that did not commit in time, which also stops it from committing.
-- Locks: the write lock. If a local transaction holds it, this waits up to the busy timeout.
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
    ?,
    'ROLLED_BACK',
    ?,
    0,
    strftime('%Y-%m-%d %H:%M:%f000', 'now'),
    strftime('%Y-%m-%d %H:%M:%f000', 'now')
);
