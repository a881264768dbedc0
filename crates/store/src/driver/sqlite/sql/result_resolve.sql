-- Purpose: records that an operator resolved an HTTP call that was executed twice. Both references are kept.
-- Locks: the write lock, held by the transaction.
-- Index: primary key.
UPDATE "consign_effect_result" SET "doubled" = FALSE WHERE "event_id" = ? AND "outbox" = ? AND "doubled" = TRUE;
