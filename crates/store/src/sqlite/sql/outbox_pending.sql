-- Purpose: the ages of the first rows of a status, and which of them should be on their way.
-- Locks: none.
-- Index: `idx_pending`, the beginning of that status.
-- Why: a row nobody tried yet and that is not due is waiting as its producer wished, so it is not pending. A limit, since
--   millions may wait when somebody asks. One statement for all statuses: two would miss a row that a relay claims between them.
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
