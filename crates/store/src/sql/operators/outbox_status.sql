-- Purpose: counts the rows with one status.
-- Locks: none.
-- Index: that status's range of `idx_pending`, as a covering index.
-- Why: one statement per status, so that the other counts succeed even if counting SENT rows times out.
SELECT COUNT(*)
FROM "outbox_event"
WHERE "status" = @chosen_status;
