-- Purpose: returns the audit entries before a given id, newest first.
-- Locks: none.
-- Index: primary key, backwards.
SELECT `id` AS id,
    DATE_FORMAT(`at`, '%Y-%m-%d %H:%i:%s.%f') AS at,
    `actor` AS actor,
    `action` AS action,
    `subject` AS subject,
    `detail` AS detail
FROM `consign_audit`
WHERE `id` < ?
ORDER BY `id` DESC
LIMIT ?;
