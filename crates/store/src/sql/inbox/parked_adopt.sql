-- Purpose: reassigns parked unhandled messages to a consumer that handles their event type, and makes them due.
-- Locks: the unhandled messages of these types.
-- Index: any that starts with "consumer_name", then the primary key.
-- Guards: rows with a live lease are skipped. So is a message that is already parked for this consumer; it is reassigned after
--   that duplicate is gone.
UPDATE "consign_parked_delivery"
SET "consumer_name" = :consumer,
    "due_at" = @now
WHERE "id" IN (
    SELECT "id"
    FROM "consign_parked_delivery" AS unhandled
    WHERE "consumer_name" = :unhandled
        AND "message_type" IN (:event_types)
        AND ("locked_until" IS NULL OR "locked_until" <= @now)
        AND NOT EXISTS (
            SELECT 1
            FROM "consign_parked_delivery" AS own
            WHERE own."consumer_name" = :consumer
                AND own."content_digest" = unhandled."content_digest"
        )
    LIMIT 500
    @skip_locked
);
