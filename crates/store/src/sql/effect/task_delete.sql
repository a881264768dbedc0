-- Purpose: deletes the run row of a task's key, in the transaction that writes its marker.
-- Locks: the row, which task_select.sql has locked.
-- Index: primary key.
DELETE FROM "consign_progress" WHERE "consumer_name" = :consumer AND "aggregate" = :key;
