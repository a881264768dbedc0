-- Purpose: records discrepancies. Those already known keep their `first_seen_at`.
-- Locks: the affected rows.
INSERT INTO "consign_discrepancy" ("check_name", "line", "kind", "business_key", "event_id", "place", "detail", "first_seen_at")
VALUES
-- @row
(:check, :line, :kind, :key, :event_id, :place, :detail, COALESCE(@utc_timestamp(:first_seen_at), @utc_now))
-- @end
;
