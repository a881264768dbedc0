-- Purpose: moves an HTTP call's result or in-doubt record from an outbox's former name to its current name.
-- Locks: the write lock, held by the transaction.
-- Index: primary key.
UPDATE "consign_effect_result" -- ? !doubt
-- ? doubt: UPDATE "consign_effect_doubt"
SET "outbox" = ?
WHERE "event_id" = ? AND "outbox" = ?;
