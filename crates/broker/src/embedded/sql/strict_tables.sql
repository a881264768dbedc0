-- Purpose: detect STRICT tables, which SQLite before 3.37 cannot read. Locks: the caller holds the write
--   lock.
SELECT EXISTS (
    SELECT 1
    FROM sqlite_master
    WHERE name IN ('consign_queue', 'consign_queue_binding', 'consign_queue_message')
      AND sql LIKE '%) STRICT'
)
