-- Purpose: finds the newest events of an aggregate or business key. Every result row also reports how many rows were scanned
--   and the oldest timestamp among them; if nothing matches, one row reports only that.
-- Locks: none.
-- Index: an index that starts with the searched column, if any; otherwise the newest rows of a status in `idx_pending`.
-- Why: the scan is limited because the column may have no index. Window functions are avoided because MariaDB rereads all rows
--   for each row. See claim_select.sql about the hint.
WITH looked_at AS (
    SELECT /*+ INDEX(listed `idx_pending`) */ -- ? !indexed
-- ? indexed: SELECT
        listed.`event_id` AS event_id,
        listed.`available_at` AS due_at,
        COALESCE(CAST(listed.`aggregate_id` AS CHAR) = ?, FALSE) AS found -- ? !by_key
-- ? by_key: COALESCE(CAST(listed.`business_key` AS CHAR) = ?, FALSE) AS found
    FROM `outbox_event` AS listed
    WHERE
        listed.`status` = ? -- ? !indexed
-- ? indexed !by_key: listed.`aggregate_id` = ?
-- ? indexed by_key: listed.`business_key` = ?
    ORDER BY listed.`available_at` DESC
    LIMIT ?
)
SELECT looked_at.event_id AS event_id,
    DATE_FORMAT(looked_at.due_at, '%Y-%m-%d %H:%i:%s.%f') AS due_at,
    seen.rows_read AS rows_read,
    DATE_FORMAT(seen.oldest, '%Y-%m-%d %H:%i:%s.%f') AS oldest
FROM (SELECT COUNT(*) AS rows_read, MIN(due_at) AS oldest FROM looked_at) AS seen
LEFT JOIN looked_at ON looked_at.found
ORDER BY looked_at.due_at DESC
LIMIT ?;
