-- Purpose: counts publish results that were rejected because the lease was lost. With `each`, lists their event ids.
-- Locks: none.
-- Index: `idx_outcome`; then the primary key of the outbox.
-- Why: all outboxes share this table, so with `several` only this outbox's events are counted. If the id columns differ in
--   collation, the index is not used and the statement may time out.
SELECT COUNT(*) -- ? !each
-- ? each: SELECT late.event_id AS event_id
FROM `consign_attempt` AS late
WHERE late.`outcome` = 'fenced'
-- ? several: AND EXISTS (SELECT 1 FROM `outbox_event` AS own WHERE own.`event_id` = late.event_id)
;
