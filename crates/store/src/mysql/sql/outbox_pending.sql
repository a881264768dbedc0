-- Purpose: the ages of the first rows of a status, and which of them should be on their way.
-- Locks: none.
-- Index: `idx_pending`, the beginning of that status. See claim_select.sql about the hint.
-- Why: a row nobody tried yet and that is not due is waiting as its producer wished, so it is not pending. A limit, since
--   millions may wait when somebody asks. One statement for all statuses: two would miss a row that a relay claims between them.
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
