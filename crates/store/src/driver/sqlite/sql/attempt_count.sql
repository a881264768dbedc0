-- Purpose: counts publish results that were rejected because the lease was lost. With `each`, lists their event ids.
-- Locks: none.
-- Index: `consign_attempt_outcome`; then the unique index on event_id of the outbox.
-- Why: all outboxes share this table, so with `several` only this outbox's events are counted.
SELECT COUNT(*) -- ? !each
-- ? each: SELECT late.event_id AS event_id
FROM "consign_attempt" AS late
WHERE late."outcome" = 'fenced'
-- ? several: AND EXISTS (SELECT 1 FROM "outbox_event" AS own WHERE own."event_id" = late.event_id)
;
