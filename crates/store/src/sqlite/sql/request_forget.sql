-- Purpose: drops the oldest answers; with `markers` deletes the oldest markers that have none any more.
-- Locks: the write lock, held by the unit.
-- Index: `consign_idempotency_age`, in order.
UPDATE "consign_idempotency" SET "spent" = TRUE, "status" = NULL, "headers" = NULL, "body" = NULL -- ? !markers
-- ? markers: DELETE FROM "consign_idempotency"
WHERE rowid IN (SELECT rowid FROM "consign_idempotency"
    WHERE "spent" = ? AND "created_at" < strftime('%Y-%m-%d %H:%M:%f000', 'now', ?) ORDER BY "created_at" LIMIT ?);
