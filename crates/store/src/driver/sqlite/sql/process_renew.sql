-- Purpose: renews a process's entry and updates its facts.
-- Locks: the write lock.
-- Index: primary key.
-- Guards: `holder`, so that only the current holder can renew.
UPDATE "consign_process"
SET "held_until" = strftime('%Y-%m-%d %H:%M:%f000', 'now', ?),
    "facts" = ?
WHERE "subject" = ?
    AND "holder" = ?;
