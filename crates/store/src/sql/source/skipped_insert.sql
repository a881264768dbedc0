-- Purpose: records rows of a source table that the leader skips, and when it tries them again.
-- Locks: the entries.
-- Index: primary key.
INSERT INTO consign_passed_by (outbox, row_key, event_id, reason, tries, retry_at)
VALUES
-- @row
(:outbox, :row_keys, :event_ids, :reasons, :tries, @after(@utc_now, :delays))
-- @end
@upsert(outbox, row_key) reason = @new(reason), tries = @new(tries), retry_at = @new(retry_at);
