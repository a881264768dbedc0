-- Purpose: deletes a parked message whose result or dead letter is durable, whichever process has leased it.
-- Locks: the row.
-- Index: the unique key on consumer and digest.
DELETE FROM "consign_parked_delivery"
WHERE "consumer_name" = :consumer
    AND "content_digest" = :digest;
