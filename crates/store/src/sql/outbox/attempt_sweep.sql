-- Purpose: logs one attempt per event whose lease expired. Runs in the sweep transaction, before the events are updated.
-- Locks: the new rows; the events are already locked.
-- Index: the key on the outbox's id.
-- Guards: `status`, as in the sweep. The token is NULL if another program set the row to SENDING.
-- Why: see attempt_settle.sql.
INSERT INTO consign_attempt (event_id, lease_token, relay, recorded_at, outcome, detail, started_at)
SELECT @logged_id, -- ? !id_bytes
-- ? id_bytes: SELECT CASE "event_id" WHEN
-- @row WHEN
-- ? id_bytes: :ids THEN :logged_ids
-- @end
-- ? id_bytes: END,
    COALESCE(@token, ''), :relay, @now, 'swept', :detail, @before("locked_until", :lease)
FROM "outbox_event"
WHERE "event_id" IN (:ids)
    AND @recheck("status" = 'SENDING');
