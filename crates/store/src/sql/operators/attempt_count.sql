-- Purpose: counts publish results that were rejected because the lease was lost.
-- Locks: none.
-- Index: the index on `outcome`; then the primary key of the outbox.
-- Why: all outboxes share this table, so with `several` only this outbox's events are counted. On MySQL, if the id columns
--   differ in collation, the index is not used and the statement may time out.
SELECT COUNT(*)
FROM "consign_attempt" AS late
WHERE late."outcome" = 'fenced'
-- ? several: AND EXISTS (SELECT 1 FROM "outbox_event" AS own WHERE own."event_id" = @uncollated(late.event_id))
;
