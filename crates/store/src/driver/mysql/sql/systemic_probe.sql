-- Purpose: extends a pause that has ended, so that one process sends a probe while the others keep waiting.
-- Locks: the row.
-- Index: primary key.
-- Guards: `paused_until`, so that only one process changes the row. That process sends the probe.
UPDATE `consign_trouble`
SET `paused_until` = UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND
WHERE `owner` = ?
    AND `scope` = ?
    AND `paused_until` <= UTC_TIMESTAMP(6);
