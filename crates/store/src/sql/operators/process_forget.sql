-- Purpose: deletes expired process entries.
-- Locks: the deleted rows.
-- Index: none; the table has about one row per running process.
DELETE FROM "consign_process"
WHERE "held_until" <= @utc_now;
