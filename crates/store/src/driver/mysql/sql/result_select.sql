-- Purpose: returns the HTTP call results with these ids, in any outbox. With `listed`, returns a destination's newest results,
--   filtered by whether they were executed twice.
-- Locks: none.
-- Index: primary key; with `listed`, `idx_outbox`, in order.
SELECT `event_id`, `outbox`, `destination`, `effect_key`, `second_reference`,
-- ? digest:     `digest`,
    `outcome`, `learnt_by`, `status`, `reference`, `request_id`, `body`, `body_cut`, `follow_up`,
    `doubled`,
    DATE_FORMAT(`answered_at`, '%Y-%m-%d %H:%i:%s.%f') AS dated,
    TIMESTAMPDIFF(MICROSECOND, '1970-01-01', `first_left_at`) AS started_micros,
    TIMESTAMPDIFF(MICROSECOND, `first_left_at`, UTC_TIMESTAMP(6)) AS since_micros
FROM `consign_effect_result`
WHERE `event_id` IN (?) -- ? !listed
-- ? listed: WHERE `outbox` = ? AND `doubled` = ?
-- ? listed by_destination: AND `destination` = ?
-- ? listed: ORDER BY `answered_at` DESC LIMIT ?
;
