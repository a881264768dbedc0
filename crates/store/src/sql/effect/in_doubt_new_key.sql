-- Purpose: assigns a new idempotency key, under which the next call counts as the first one.
-- Locks: the new row.
INSERT INTO "consign_effect_doubt" ("event_id", "outbox", "destination", "effect_key") VALUES (:id, :outbox, '', :key);
