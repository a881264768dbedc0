-- Purpose: marks dead letters as older than their outbox's ordered mode, so that they block nothing.
-- Locks: rows by id.
-- Index: the key on event_id.
-- Guards: `status` = 'DEAD'.
-- Why: a DEAD row has no other use for its lease token, and a requeue clears it.
UPDATE "outbox_event"
SET "lease_token" = @unordered_token
    @keep(created_at) @keep(available_at) @keep(locked_until) @keep(sent_at)
WHERE "event_id" IN (:ids)
    AND @recheck("status" = 'DEAD');
