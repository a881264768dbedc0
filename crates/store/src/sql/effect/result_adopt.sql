-- Purpose: moves an HTTP call's result from an outbox's former name to its current name.
-- Locks: the row.
-- Index: primary key.
UPDATE "consign_effect_result"
SET "outbox" = :outbox
WHERE "event_id" = :id AND "outbox" = :former;
