-- Purpose: remove STRICT from the queue's tables by editing the schema. This is safe because both kinds of
--   table have the same storage format (sqlite.org/stricttables.html; sqlite.org/lang_altertable.html,
--   section 7).
-- Locks: the file's write lock, held by the caller. Guard: the LIKE condition makes a second run do nothing.
PRAGMA writable_schema = ON;
UPDATE sqlite_master
SET sql = substr(sql, 1, length(sql) - length(' STRICT'))
WHERE name IN ('consign_queue', 'consign_queue_binding', 'consign_queue_message')
  AND sql LIKE '%) STRICT';
PRAGMA writable_schema = RESET;
