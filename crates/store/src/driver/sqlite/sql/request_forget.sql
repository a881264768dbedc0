-- Purpose: clears the oldest expired responses. With `markers`, deletes the oldest keys whose response is already cleared.
-- Locks: the write lock, held by the transaction.
-- Index: `consign_idempotency_age`, in order.
UPDATE "consign_idempotency" SET "spent" = TRUE, "status" = NULL, "headers" = NULL, "body" = NULL -- ? !markers
-- ? markers: DELETE FROM "consign_idempotency"
WHERE rowid IN (SELECT rowid FROM "consign_idempotency"
    WHERE "spent" = ? AND "created_at" < strftime('%Y-%m-%d %H:%M:%f000', 'now', ?) ORDER BY "created_at" LIMIT ?);
