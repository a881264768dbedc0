-- Purpose: returns the in-doubt calls with these ids, in any outbox. With `listed`, returns a destination's oldest in-doubt
--   calls that are not in flight.
-- Locks: none; with `locked` the rows, by primary key ascending.
-- Index: primary key. `listed` scans the table, which holds only unfinished calls.
SELECT `event_id`, `outbox`, `destination`, `effect_key`, `second_reference`,
-- ? digest:     `digest`,
    `outcome`, `learnt_by`, `status`, `reference`, `request_id`, `body`, `body_cut`, `follow_up`,
    `token`,
    DATE_FORMAT(`doubtful_since`, '%Y-%m-%d %H:%i:%s') AS dated,
    TIMESTAMPDIFF(MICROSECOND, `doubtful_since`, UTC_TIMESTAMP(6)) AS since_micros,
    TIMESTAMPDIFF(MICROSECOND, `quiet_since`, UTC_TIMESTAMP(6)) AS quiet_micros
FROM `consign_effect_doubt`
-- ? locked: FORCE INDEX (PRIMARY)
WHERE `event_id` IN (?) -- ? !listed
-- ? listed: WHERE `outbox` = ? AND `destination` = ? AND `quiet_since` <= UTC_TIMESTAMP(6)
-- ? listed:     AND `doubtful_since` <= UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND
-- ? listed: ORDER BY `doubtful_since` LIMIT ?
-- ? locked: FOR UPDATE
;
