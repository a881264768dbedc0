-- Purpose: selects due parked messages for leasing, oldest first.
-- Locks: the index entries and rows read, in (due_at, id) order. READ COMMITTED unlocks leased rows at once.
-- Index: (consumer_name, due_at). On MySQL, a sort would lock every due row. consign owns the table, so a hint is safe.
-- Guards: SKIP LOCKED, so that consumers never wait for each other. Rows with a live lease are skipped.
SELECT "id" AS id
FROM "consign_parked_delivery" @force_index("idx_due")
WHERE "consumer_name" = :consumer
    AND "due_at" <= @now
    AND ("locked_until" IS NULL OR "locked_until" <= @now)
ORDER BY "due_at", "id"
LIMIT :limit
@skip_locked;
