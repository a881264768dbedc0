-- Purpose: somebody has dealt with an effect that was done twice. Both references stay.
-- Locks: the write lock, held by the unit.
-- Index: primary key.
UPDATE "consign_effect_result" SET "doubled" = FALSE WHERE "event_id" = ? AND "outbox" = ? AND "doubled" = TRUE;
