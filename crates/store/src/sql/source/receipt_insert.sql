-- Purpose: records that rows of an append-only table were sent, which is cheaper than deleting them.
-- Locks: the new row.
-- Guards: the leader's lease, because the next leader looks for receipts only when it begins.
INSERT INTO consign_receipt (outbox, row_count, sent_rows)
SELECT :outbox, :row_count, :sent_rows
FROM (SELECT 1 AS one) AS always
WHERE @is_leader;
