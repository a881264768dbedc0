-- Purpose: returns the current systemic failures of one outbox or consumer.
-- Locks: none.
-- Index: primary key.
-- Why: a failure that has not been reported for an hour counts as over, for example because its traffic stopped. The limit is
--   needed because the number of scopes is unbounded.
SELECT `scope` AS scope,
    `reason` AS reason,
    TIMESTAMPDIFF(MICROSECOND, `began_at`, UTC_TIMESTAMP(6)) AS since_micros,
    TIMESTAMPDIFF(MICROSECOND, UTC_TIMESTAMP(6), `paused_until`) AS paused_micros,
    TIMESTAMPDIFF(MICROSECOND, `succeeded_at`, UTC_TIMESTAMP(6)) AS succeeded_micros
FROM `consign_trouble`
WHERE `owner` = ?
    AND `failed_at` > UTC_TIMESTAMP(6) - INTERVAL 1 HOUR
ORDER BY `scope`
LIMIT 1000;
