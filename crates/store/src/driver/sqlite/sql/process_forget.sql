-- Purpose: deletes expired process entries.
-- Locks: the write lock.
-- Index: none; the table has about one row per running process.
DELETE FROM "consign_process"
WHERE "held_until" <= strftime('%Y-%m-%d %H:%M:%f000', 'now');
