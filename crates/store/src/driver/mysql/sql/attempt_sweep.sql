-- Purpose: logs one attempt per event whose lease expired. Runs in the sweep transaction, before the events are updated.
-- Locks: the new rows; the events are already locked.
-- Index: primary key of the outbox.
-- Guards: `status`, as in the sweep. The token is NULL if another program set the row to SENDING.
-- Why: see attempt_settle.sql.
INSERT INTO consign_attempt (event_id, lease_token, relay, recorded_at, outcome, detail
-- ? started: , started_at
)
SELECT LEFT(`event_id`, 255), COALESCE(`lease_token`, ''), ?, NOW(6), 'swept', ? -- ? !id_bytes !id_prefix
-- ? id_prefix: SELECT LEFT(CONCAT(?, `event_id`), 255), COALESCE(`lease_token`, ''), ?, NOW(6), 'swept', ?
-- ? id_bytes: SELECT CASE `event_id` WHEN
-- @row WHEN
-- ? id_bytes: ? THEN ?
-- @end
-- ? id_bytes: END, COALESCE(`lease_token`, ''), ?, NOW(6), 'swept', ?
-- ? started: , `locked_until` - INTERVAL ? MICROSECOND
FROM `outbox_event`
WHERE `event_id` IN (?)
    AND `status` = 'SENDING';
