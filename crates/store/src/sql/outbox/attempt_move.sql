-- Purpose: before a replay, copies the successful attempt that is recorded in the outbox row to the attempt log.
-- Needs: consign_sent_by
-- Locks: the new rows; the events are already locked.
-- Index: the key on the outbox's id.
-- Why: see attempt_settle.sql. The token is empty because a sent row no longer has one.
INSERT INTO consign_attempt (event_id, lease_token, relay, recorded_at, outcome, started_at)
SELECT @logged_id, -- ? !id_bytes
-- ? id_bytes: SELECT CASE "event_id" WHEN
-- @row WHEN
-- ? id_bytes: :ids THEN :logged_ids
-- @end
-- ? id_bytes: END,
    '', consign_sent_by, "sent_at", 'confirmed', consign_claimed_at
FROM "outbox_event"
WHERE "event_id" IN (:ids)
    AND consign_sent_by IS NOT NULL
    AND "sent_at" IS NOT NULL;
