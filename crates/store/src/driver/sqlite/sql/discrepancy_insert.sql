-- Purpose: records discrepancies. Those already known keep their `first_seen_at`.
-- Locks: the write lock.
INSERT INTO "consign_discrepancy" ("check_name", "line", "kind", "business_key", "event_id", "place", "detail", "first_seen_at")
VALUES
-- @row
(?, ?, ?, ?, ?, ?, ?, COALESCE(CAST(? AS TEXT), strftime('%Y-%m-%d %H:%M:%f000', 'now')))
-- @end
;
