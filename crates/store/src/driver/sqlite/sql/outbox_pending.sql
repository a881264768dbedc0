-- Purpose: returns the ages of the first rows of each status, and whether each is pending (should have been sent by now).
-- Locks: none.
-- Index: the start of each status range in `idx_pending`.
-- Why: an untried row that is not due was delayed by its producer, so it is not pending. The limit bounds the cost of a large
--   backlog. One statement covers all statuses, since two would miss a row that is claimed between them.
-- @row UNION ALL
SELECT * FROM (
SELECT CAST(ROUND((julianday('now') - julianday("created_at")) * 86400000.0) AS INTEGER) * 1000
-- ? delay: - COALESCE(consign_delay, IIF("last_outcome" IS NULL,
-- ? delay:     MAX(CAST(ROUND((julianday("available_at") - julianday("created_at")) * 86400000.0) AS INTEGER) * 1000, 0), 0), 0)
        AS age_micros,
    COALESCE("available_at" <= strftime('%Y-%m-%d %H:%M:%f000', 'now') OR "attempts" > 0
-- ? last_outcome: OR "last_outcome" IS NOT NULL
        , 0) AS pending
FROM "outbox_event"
WHERE "status" = ?
ORDER BY "available_at", "event_id"
LIMIT ?
)
-- @end
;
