-- Purpose: counts the events that match an operator's filter, among the first rows of one status.
-- Locks: none.
-- Index: at most :depth entries of `idx_pending`, and their rows if the filter needs them. See claim_select.sql about the hint.
SELECT COUNT(*) AS examined,
    COUNT(chosen) AS matched
FROM (
    SELECT @index_hint(listed, "idx_pending") CASE WHEN @matches THEN 1 END AS chosen
    FROM "outbox_event" AS listed
    WHERE @in_range
    ORDER BY listed."available_at", listed."event_id" -- ? !newest
-- ? newest: ORDER BY listed."available_at" DESC, listed."event_id" DESC
    LIMIT :depth
) AS examined;
