-- Purpose: finds the newest events of an aggregate or business key. Every result row also reports how many rows were scanned
--   and the oldest timestamp among them; if nothing matches, one row reports only that.
-- Locks: none.
-- Index: an index that starts with the searched column, if any; otherwise the newest rows of a status in `idx_pending`.
-- Why: the scan is limited because the column may have no index. Window functions are avoided because MariaDB rereads all rows
--   for each row. See claim_select.sql about the hint.
WITH looked_at AS (
    SELECT @index_hint(listed, "idx_pending") -- ? !indexed
-- ? indexed: SELECT
        listed."event_id" AS event_id,
        listed."available_at" AS due_at,
        COALESCE(@text(listed."aggregate_id") = :value, FALSE) AS found -- ? !by_key
-- ? by_key: COALESCE(@text(listed."business_key") = :value, FALSE) AS found
    FROM "outbox_event" AS listed
    WHERE
        listed."status" = @chosen_status -- ? !indexed
-- ? indexed !by_key: listed."aggregate_id" = :value
-- ? indexed by_key: listed."business_key" = :value
    ORDER BY listed."available_at" DESC
    LIMIT :depth
)
SELECT looked_at.event_id AS event_id,
    @printed(looked_at.due_at) AS due_at,
    seen.rows_read AS rows_read,
    @printed(seen.oldest) AS oldest
FROM (SELECT COUNT(*) AS rows_read, MIN(due_at) AS oldest FROM looked_at) AS seen
LEFT JOIN looked_at ON looked_at.found
ORDER BY looked_at.due_at DESC
LIMIT :limit;
