-- Purpose: samples the first rows of a status with their last errors, to find stuck events. Failed events are found by `later`
--   (the rows due next) and, during a backlog, by `recent` (the rows that became due last).
-- Locks: none.
-- Index: `idx_pending`, at most LIMIT entries for each status. See claim_select.sql about the hint.
-- Why: one statement covers all statuses, since two would miss a row that is claimed between them. A requeued row still has the
--   error for which it was dead-lettered, which no longer applies.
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
