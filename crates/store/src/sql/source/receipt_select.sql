-- Purpose: returns the oldest receipt of an append-only table after :after, optionally one that is `naming` an event.
-- Locks: none.
-- Index: primary key.
SELECT id, sent_rows
FROM consign_receipt
WHERE outbox = :outbox AND id > :after
-- ? naming: AND @contains(sent_rows, :line)
ORDER BY id
LIMIT 1;
