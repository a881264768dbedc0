-- Purpose: records that an operator resolved an HTTP call that was executed twice. Both references are kept.
-- Locks: the row.
-- Index: primary key.
UPDATE "consign_effect_result" SET "doubled" = FALSE WHERE "event_id" = :id AND "outbox" = :outbox AND "doubled" = TRUE;
