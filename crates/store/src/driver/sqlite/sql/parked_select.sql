-- Purpose: selects due parked messages for leasing, oldest first.
-- Locks: the write lock, held since BEGIN IMMEDIATE.
-- Index: `consign_parked_due`, in order.
-- Guards: rows with a live lease are skipped.
SELECT "id" AS id
FROM "consign_parked_delivery"
WHERE "consumer_name" = ?
    AND "due_at" <= strftime('%Y-%m-%d %H:%M:%f000', 'now')
    AND ("locked_until" IS NULL OR "locked_until" <= strftime('%Y-%m-%d %H:%M:%f000', 'now'))
ORDER BY "due_at", "id"
LIMIT ?;
