-- Purpose: returns the next SENT rows in `available_at` order, and whether each is old enough to purge.
-- Locks: none.
-- Index: the SENT range of `idx_pending`, in order. See claim_select.sql about the hint.
-- Guards: rows that became due after the cut-off are skipped, since they were sent even later. Without `sent_at`,
--   `available_at` is the best estimate of the send time.
SELECT /*+ INDEX(`outbox_event` `idx_pending`) */
    `event_id` AS event_id,
    DATE_FORMAT(`available_at`, '%Y-%m-%d %H:%i:%s.%f') AS due_at,
    DATE_FORMAT(`available_at`, '%Y-%m-%d %H:%i:%s.%f') AS dated, -- ? !sent_at
-- ? sent_at: DATE_FORMAT(COALESCE(`sent_at`, `available_at`), '%Y-%m-%d %H:%i:%s.%f') AS dated,
    `available_at` < CAST(? AS DATETIME(6)) AS old -- ? !sent_at
-- ? sent_at: COALESCE(`sent_at`, `available_at`) < CAST(? AS DATETIME(6)) AS old
FROM `outbox_event`
WHERE `status` = 'SENT'
    AND `available_at` < CAST(? AS DATETIME(6))
-- ? after: AND `available_at` >= CAST(? AS DATETIME(6)) AND (`available_at` > CAST(? AS DATETIME(6)) OR `event_id` > ?)
ORDER BY `available_at`, `event_id`
LIMIT ?;
