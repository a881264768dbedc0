-- Purpose: counts, up to a limit, the rows that no relay will claim for one reason, and returns an example. The flags select
--   the reason; the default is rows that are due more than a day from now.
-- Locks: none.
-- Index: `idx_pending`, at most LIMIT entries of one status. `created_at` is read from the rows.
-- Why: `ahead` finds rows created in the future, among those due next, which indicates a wrong time zone. Producers' clocks may
--   differ by minutes, whereas time zones differ by at least half an hour.
SELECT COUNT(*) AS found,
    MIN(CAST(looked_at.event_id AS CHAR)) AS example -- ? !id_bytes
-- ? id_bytes: MIN(HEX(looked_at.event_id)) AS example
-- ? ahead: , CAST(MAX(TIMESTAMPDIFF(MINUTE, NOW(6), looked_at.created_at)) AS SIGNED) AS minutes
FROM (
    SELECT `event_id` AS event_id
-- ? ahead: , `created_at` AS created_at
-- ? leased: , `locked_until` AS locked_until
    FROM `outbox_event`
    WHERE `status` = 'NEW' AND `available_at` > NOW(6) + INTERVAL 1 DAY -- ? far
-- ? word: WHERE `status` = ?
-- ? wordless: WHERE `status` IS NULL
-- ? dateless: WHERE `status` = 'NEW' AND `available_at` IS NULL
-- ? nameless: WHERE `status` = 'NEW' AND `available_at` <= NOW(6)
-- ? ahead: WHERE `status` = 'NEW' AND `available_at` > NOW(6)
-- ? leased: WHERE `status` = 'SENDING'
-- ? ordered: ORDER BY `available_at`
    LIMIT ?
) AS looked_at
-- ? nameless: WHERE looked_at.event_id IS NULL
-- ? ahead: WHERE looked_at.created_at > NOW(6) + INTERVAL 10 MINUTE
-- ? leased: WHERE looked_at.locked_until > NOW(6) + INTERVAL 1 DAY
;
