-- Purpose: create the embedded queue's tables. The application may share the file, so avoid recent syntax
--   such as STRICT (3.37): an older SQLite rejects the whole file if it meets an unknown keyword.
-- Locks: the file's write lock, taken by the surrounding BEGIN IMMEDIATE.
-- Times are Unix milliseconds from SQLite's clock. The body is the last column, so reading other columns
-- skips its overflow pages. The index implicitly ends in the row id, so it lists a queue in arrival order.
CREATE TABLE IF NOT EXISTS consign_queue (
    name TEXT NOT NULL PRIMARY KEY,
    created_at INTEGER NOT NULL
);
CREATE TABLE IF NOT EXISTS consign_queue_binding (
    topic TEXT NOT NULL,
    queue TEXT NOT NULL REFERENCES consign_queue (name),
    PRIMARY KEY (topic, queue)
);
CREATE TABLE IF NOT EXISTS consign_queue_message (
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    queue TEXT NOT NULL REFERENCES consign_queue (name),
    message_id TEXT NOT NULL,
    type TEXT NOT NULL,
    headers TEXT NOT NULL,
    available_at INTEGER NOT NULL,
    delivery_count INTEGER NOT NULL DEFAULT 0,
    lease_token TEXT,
    locked_until INTEGER,
    body BLOB NOT NULL
);
CREATE INDEX IF NOT EXISTS consign_queue_message_queue ON consign_queue_message (queue);
