-- Purpose: deletes the HTTP call results, or the in-doubt records, of the listed events.
-- Locks: the write lock, held by the transaction.
-- Index: primary key.
DELETE FROM "consign_effect_result" -- ? !doubt
-- ? doubt: DELETE FROM "consign_effect_doubt"
WHERE "event_id" IN (?) AND "outbox" = ?;
