-- Purpose: create a queue. Locks: the file's write lock. Guard: an existing queue is left unchanged.
INSERT INTO consign_queue (name, created_at)
VALUES (?1, CAST(unixepoch('subsec') * 1000 AS INTEGER))
ON CONFLICT (name) DO NOTHING
