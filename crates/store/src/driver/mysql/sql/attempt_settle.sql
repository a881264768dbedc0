-- Purpose: logs one attempt per event. Runs in the settle transaction, just before the events are updated.
-- Locks: the new rows. Under READ COMMITTED the outbox is read without locks; the following UPDATE is authoritative.
-- Index: primary key of the outbox.
-- Guards: `status` and `lease_token`, as in that UPDATE. If it changes too few rows, both statements are rolled back.
-- Why: INSERT … SELECT sends only the ids, so a batch fits in one packet; the token and lease come from the row. The log's
--   columns are unquoted because quoted names are subject to the outbox's column mapping. Ids are logged in their public form:
--   binary ids as text, and others with the outbox's id prefix, if any.
INSERT INTO consign_attempt (event_id, lease_token, relay, recorded_at, outcome, detail
-- ? started: , started_at
)
SELECT LEFT(`event_id`, 255), `lease_token`, ?, NOW(6), ?, ? -- ? !id_bytes !id_prefix
-- ? id_prefix: SELECT LEFT(CONCAT(?, `event_id`), 255), `lease_token`, ?, NOW(6), ?, ?
-- ? id_bytes: SELECT CASE `event_id` WHEN
-- @row WHEN
-- ? id_bytes: ? THEN ?
-- @end
-- ? id_bytes: END, `lease_token`, ?, NOW(6), ?, ?
-- ? started: , `locked_until` - INTERVAL ? MICROSECOND
FROM `outbox_event`
WHERE `event_id` IN (?)
    AND `status` = 'SENDING'
    AND `lease_token` = ?;
