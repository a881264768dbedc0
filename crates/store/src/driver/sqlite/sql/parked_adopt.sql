-- Purpose: reassigns parked unhandled messages to a consumer that handles their event type, and makes them due.
-- Locks: the write lock.
-- Index: `consign_parked_due`, then the primary key.
-- Guards: rows with a live lease are skipped. IGNORE skips a message that is already parked for this consumer; it is reassigned
--   after that duplicate is gone.
UPDATE OR IGNORE "consign_parked_delivery"
SET "consumer_name" = ?,
    "due_at" = strftime('%Y-%m-%d %H:%M:%f000', 'now')
WHERE "id" IN (
    SELECT "id"
    FROM "consign_parked_delivery"
    WHERE "consumer_name" = ?
        AND "message_type" IN (?)
        AND ("locked_until" IS NULL OR "locked_until" <= strftime('%Y-%m-%d %H:%M:%f000', 'now'))
    LIMIT 500
);
