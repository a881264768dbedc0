-- Purpose: finds sent events of the listed aggregates, the newest first.
-- Locks: none.
-- Index: an index that starts with `aggregate_id`, if any; otherwise the newest sent rows in `idx_pending`.
-- Why: the scan is limited because the column may have no index. See claim_select.sql about the hint.
SELECT looked_at.event_id AS event_id,
    looked_at.aggregate_id AS aggregate_id
FROM (
    SELECT @index_hint(listed, "idx_pending") -- ? !indexed
-- ? indexed: SELECT
        listed."event_id" AS event_id,
        @text(listed."aggregate_id") AS aggregate_id,
        listed."available_at" AS due_at
    FROM "outbox_event" AS listed
    WHERE
        listed."status" = 'SENT' -- ? !indexed
-- ? indexed: listed."aggregate_id" IN (:keys) AND COALESCE(listed."status" = 'SENT', FALSE)
    ORDER BY listed."available_at" DESC
    LIMIT :depth
) AS looked_at
-- ? !indexed: WHERE looked_at.aggregate_id IN (:keys)
ORDER BY looked_at.due_at DESC;
