-- Purpose: counts the rows with one status.
-- Locks: none.
-- Index: that status's range of `idx_pending`, as a covering index.
SELECT COUNT(*)
FROM "outbox_event"
WHERE "status" = ?;
