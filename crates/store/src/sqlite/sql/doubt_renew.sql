-- Purpose: people want a new effect: the next copy leaves under a new key, as a first one.
-- Locks: the write lock, held by the unit.
INSERT INTO "consign_effect_doubt" ("event_id", "outbox", "destination", "effect_key") VALUES (?, ?, '', ?);
