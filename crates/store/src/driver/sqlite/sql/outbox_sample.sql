-- Purpose: samples the first rows of a status with their last errors, to find stuck events. Failed events are found by `later`
--   (the rows due next) and, during a backlog, by `recent` (the rows that became due last).
-- Locks: none.
-- Index: `idx_pending`, at most LIMIT entries for each status.
-- Why: one statement covers all statuses, since two would miss a row that is claimed between them. A requeued row still has the
--   error for which it was dead-lettered, which no longer applies.
-- @row UNION ALL
SELECT * FROM (
SELECT "event_id" AS event_id,
    CAST("event_type" AS TEXT) AS event_type,
    "status" = 'SENDING' AS claimed,
    CAST("attempts" AS INTEGER) AS attempts,
    CAST(ROUND((julianday('now') - julianday("created_at")) * 86400000.0) AS INTEGER) * 1000 AS age_micros,
    CAST(ROUND((julianday('now') - julianday("available_at")) * 86400000.0) AS INTEGER) * 1000 AS overdue_micros,
    COALESCE("locked_until" > strftime('%Y-%m-%d %H:%M:%f000', 'now'), 0) AS leased
-- ? destination: , CAST("destination" AS TEXT) AS destination
-- ? last_outcome: , CAST("last_outcome" AS TEXT) AS last_outcome
-- ? last_error: , substr(CAST("last_error" AS TEXT), 1, 1024) AS last_error
FROM "outbox_event"
WHERE "status" = ?
-- ? later: AND "available_at" > strftime('%Y-%m-%d %H:%M:%f000', 'now')
-- ? recent: AND "available_at" <= strftime('%Y-%m-%d %H:%M:%f000', 'now')
ORDER BY "available_at", "event_id" -- ? !recent
-- ? recent: ORDER BY "available_at" DESC, "event_id" DESC
LIMIT ?
)
-- @end
;
