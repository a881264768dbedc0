-- Purpose: deletes the results of the events named, or their doubts.
-- Locks: the write lock, held by the unit.
-- Index: primary key.
DELETE FROM "consign_effect_result" -- ? !doubt
-- ? doubt: DELETE FROM "consign_effect_doubt"
WHERE "event_id" IN (?) AND "outbox" = ?;
