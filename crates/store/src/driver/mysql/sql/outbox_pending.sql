-- Purpose: returns the ages of the first rows of each status, and whether each is pending (should have been sent by now).
-- Locks: none.
-- Index: the start of each status range in `idx_pending`. See claim_select.sql about the hint.
-- Why: an untried row that is not due was delayed by its producer, so it is not pending. The limit bounds the cost of a large
--   backlog. One statement covers all statuses, since two would miss a row that is claimed between them.
-- @row UNION ALL
(SELECT /*+ INDEX(waiting `idx_pending`) */ TIMESTAMPDIFF(MICROSECOND, waiting.`created_at`, NOW(6))
-- ? delay: - COALESCE(waiting.consign_delay, IF(waiting.`last_outcome` IS NULL,
-- ? delay:     GREATEST(TIMESTAMPDIFF(MICROSECOND, waiting.`created_at`, waiting.`available_at`), 0), 0), 0)
        AS age_micros,
    COALESCE(waiting.`available_at` <= NOW(6) OR waiting.`attempts` > 0
-- ? last_outcome: OR waiting.`last_outcome` IS NOT NULL
        , FALSE) AS pending
FROM `outbox_event` AS waiting
WHERE waiting.`status` = ?
ORDER BY waiting.`available_at`, waiting.`event_id`
LIMIT ?)
-- @end
;
