-- Purpose: renews a process's entry and updates its facts.
-- Locks: the row.
-- Index: primary key.
-- Guards: `holder`, so that only the current holder can renew.
UPDATE `consign_process`
SET `held_until` = UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND,
    `facts` = ?
WHERE `subject` = ?
    AND `holder` = ?;
