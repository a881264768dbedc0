-- Purpose: returns a page of the events with one status, for operators.
-- Locks: none.
-- Index: `idx_pending`, from the end of the previous page. See claim_select.sql about the hint.
-- Why: the cursor is a timestamp and an id, because many events may share a timestamp.
SELECT /*+ INDEX(listed `idx_pending`) */ listed.`event_id` AS event_id,
    CAST(listed.`event_type` AS CHAR) AS event_type,
    CAST(listed.`aggregate_id` AS CHAR) AS aggregate_id,
    CAST(listed.`attempts` AS SIGNED) AS attempts,
    DATE_FORMAT(listed.`available_at`, '%Y-%m-%d %H:%i:%s.%f') AS due_at,
    TIMESTAMPDIFF(SECOND, listed.`created_at`, NOW(6)) AS age_seconds
-- ? last_error: , CAST(listed.`last_error` AS CHAR) AS last_error
FROM `outbox_event` AS listed
WHERE listed.`status` = ?
-- ? behind !newest: AND (listed.`available_at` > ? OR (listed.`available_at` = ? AND listed.`event_id` > ?))
-- ? behind newest: AND (listed.`available_at` < ? OR (listed.`available_at` = ? AND listed.`event_id` < ?))
ORDER BY listed.`available_at`, listed.`event_id` -- ? !newest
-- ? newest: ORDER BY listed.`available_at` DESC, listed.`event_id` DESC
LIMIT ?;
