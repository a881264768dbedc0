-- Purpose: counts the rows with one status: the pushed messages by their route key, and all other events under ''.
-- Locks: none.
-- Index: `idx_pending` for a rare status, such as DEAD. Each row is read, so the server may scan the table for a common one.
-- Why: one statement gives both counts, since the difference of two would be wrong while relays work.
SELECT
    '' AS push_key, -- ? !route_key
-- ? route_key: CASE WHEN @is_push THEN @text("route_key") ELSE '' END AS push_key,
    COUNT(*) AS total
FROM "outbox_event"
WHERE @rarely ("status" = @chosen_status)
GROUP BY 1;
