-- Purpose: logs one attempt per event. Runs in the settle transaction, just before the events are updated.
-- Locks: the new rows. Under READ COMMITTED the outbox is read without locks; the following UPDATE is authoritative.
-- Index: the key on the outbox's id.
-- Guards: `status` and `lease_token`, as in that UPDATE. If it changes too few rows, both statements are rolled back.
-- Why: INSERT … SELECT sends only the ids, so a batch fits in one packet; the token and lease come from the row. The log's
--   columns are unquoted because quoted names are subject to the outbox's column mapping. Ids are logged in their public form:
--   binary ids as text, and others with the outbox's id prefix, if any.
INSERT INTO consign_attempt (event_id, lease_token, relay, recorded_at, outcome, detail, started_at)
SELECT @logged_id, -- ? !id_bytes
-- ? id_bytes: SELECT CASE "event_id" WHEN
-- @row WHEN
-- ? id_bytes: :ids THEN :logged_ids
-- @end
-- ? id_bytes: END,
    @token, :relay, @now, :outcome, :detail, @before("locked_until", :lease)
FROM "outbox_event"
WHERE @is_held;
