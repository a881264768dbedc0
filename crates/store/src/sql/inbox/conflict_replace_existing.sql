-- Purpose: makes a reprocessed message the applied side of its key's other conflicts, in the transaction that applies it.
-- Locks: the key's conflicts. If two of them are applied at the same moment, one transaction may be retried after a deadlock.
-- Index: a prefix of the unique key on consumer, key and digest.
-- Guards: "resolved_at", because a resolved conflict shows what the operator has decided on.
UPDATE "consign_conflict"
SET "existing_event_id" = :event_id,
    "existing" = :comparison,
    "existing_payload" = :payload,
    "existing_payload_bytes" = :payload_bytes
WHERE "consumer_name" = :consumer
    AND "business_key" = :key
    AND "resolved_at" IS NULL;
