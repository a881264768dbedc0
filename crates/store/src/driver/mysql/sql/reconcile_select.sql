-- Purpose: returns the latest runs of a reconciliation check, newest first.
-- Locks: none.
-- Index: primary key, backwards.
SELECT `run` AS run,
    DATE_FORMAT(`finished_at`, '%Y-%m-%d %H:%i:%s.%f') AS finished_at,
    TIMESTAMPDIFF(SECOND, `finished_at`, UTC_TIMESTAMP(6)) AS age_seconds,
    `left_keys` AS left_keys,
    `right_keys` AS right_keys,
    `missing` AS missing,
    `extra` AS extra,
    `different` AS different,
    `unjudged` AS unjudged,
    `failure` AS failure
FROM `consign_reconcile`
WHERE `check_name` = ?
-- ? complete: AND `failure` IS NULL
ORDER BY `run` DESC
LIMIT ?;
