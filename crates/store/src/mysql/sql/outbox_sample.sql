-- Purpose: the first rows of a status with their last errors, for finding events that are stuck. With `later`: the rows that
--   become due next, which is where a failed event waits for its retry. With `recent`: the rows that became due last, which is
--   where it waits next while there is a backlog.
-- Locks: none.
-- Index: `idx_pending`, at most LIMIT entries for each status. See claim_select.sql about the hint.
-- Why: one statement for all statuses, since two would miss a row that a relay claims between them. A requeued row keeps the
--   error that it was dead-lettered for, which no longer applies.
-- @row UNION ALL
(SELECT /*+ INDEX(sampled `idx_pending`) */ sampled.`event_id` AS event_id,
    CAST(sampled.`event_type` AS CHAR) AS event_type,
    sampled.`status` = 'SENDING' AS claimed,
    CAST(sampled.`attempts` AS SIGNED) AS attempts,
    TIMESTAMPDIFF(MICROSECOND, sampled.`created_at`, NOW(6)) AS age_micros,
    TIMESTAMPDIFF(MICROSECOND, sampled.`available_at`, NOW(6)) AS overdue_micros,
    COALESCE(sampled.`locked_until` > NOW(6), FALSE) AS leased
-- ? destination: , CAST(sampled.`destination` AS CHAR) AS destination
-- ? last_outcome: , CAST(sampled.`last_outcome` AS CHAR) AS last_outcome
-- ? last_error: , LEFT(CAST(sampled.`last_error` AS CHAR), 1024) AS last_error
FROM `outbox_event` AS sampled
WHERE sampled.`status` = ?
-- ? later: AND sampled.`available_at` > NOW(6)
-- ? recent: AND sampled.`available_at` <= NOW(6)
ORDER BY sampled.`available_at`, sampled.`event_id` -- ? !recent
-- ? recent: ORDER BY sampled.`available_at` DESC, sampled.`event_id` DESC
LIMIT ?)
-- @end
;
