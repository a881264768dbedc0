-- Purpose: finds the newest events of an aggregate or business key. Every result row also reports how many rows were scanned
--   and the oldest timestamp among them; if nothing matches, one row reports only that.
-- Locks: none.
-- Index: an index that starts with the searched column, if any; otherwise the newest rows of a status in `idx_pending`.
-- Why: the scan is limited because the column may have no index. As in the MySQL file, no window function is used.
WITH looked_at AS (
    SELECT "event_id" AS event_id,
        "available_at" AS due_at,
        COALESCE(CAST("aggregate_id" AS TEXT) = ?, FALSE) AS found -- ? !by_key
-- ? by_key: COALESCE(CAST("business_key" AS TEXT) = ?, FALSE) AS found
    FROM "outbox_event"
    WHERE
        "status" = ? -- ? !indexed
-- ? indexed !by_key: "aggregate_id" = ?
-- ? indexed by_key: "business_key" = ?
    ORDER BY "available_at" DESC
    LIMIT ?
)
SELECT looked_at.event_id AS event_id,
    CAST(looked_at.due_at AS TEXT) AS due_at,
    seen.rows_read AS rows_read,
    CAST(seen.oldest AS TEXT) AS oldest
FROM (SELECT COUNT(*) AS rows_read, MIN(due_at) AS oldest FROM looked_at) AS seen
LEFT JOIN looked_at ON looked_at.found
ORDER BY looked_at.due_at DESC
LIMIT ?;
