-- Purpose: makes a consumer's HELD messages (failed, possibly for a systemic cause) due now.
-- Locks: the write lock.
-- Index: `idx_due`.
-- Why: there may be hundreds of thousands of rows, so the caller repeats this in limited batches.
UPDATE "consign_parked_delivery"
SET "due_at" = strftime('%Y-%m-%d %H:%M:%f000', 'now')
WHERE "id" IN (
    SELECT "id"
    FROM "consign_parked_delivery"
    WHERE "consumer_name" = ?
        AND "due_at" > strftime('%Y-%m-%d %H:%M:%f000', 'now')
        AND "reason" = 'HELD'
    LIMIT 1000
);
