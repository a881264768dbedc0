-- Purpose: makes a consumer's HELD messages (failed, possibly for a systemic cause) due now.
-- Locks: the rows that it changes.
-- Index: (consumer_name, due_at), then the primary key.
-- Why: there may be hundreds of thousands of rows, so the caller repeats this in limited batches.
UPDATE "consign_parked_delivery"
SET "due_at" = @now
WHERE "id" IN (
    SELECT "id"
    FROM "consign_parked_delivery"
    WHERE "consumer_name" = :consumer
        AND "due_at" > @now
        AND "reason" = 'HELD'
    LIMIT 1000
    @skip_locked
);
