-- Purpose: lets several outboxes have an in-doubt record with the same event id. See create_consign_effect_doubt.sql.
-- Locks: the write lock, held by the transaction.
DROP INDEX IF EXISTS "consign_effect_doubt_id";
