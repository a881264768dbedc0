-- Purpose: acquires a subject (a named entry) that no process holds.
-- Locks: the write lock.
-- Guards: the primary key, which rejects a second holder.
INSERT INTO "consign_process" ("held_until", "facts", "subject", "holder")
VALUES (strftime('%Y-%m-%d %H:%M:%f000', 'now', ?), ?, ?, ?);
