-- Purpose: returns the fingerprint and stored response for an idempotency key.
-- Locks: a shared lock on the row. Under READ COMMITTED, nothing is locked if the row does not exist.
-- Index: primary key.
-- Guards: NOWAIT fails at once if the first request is in progress, so that a waiting duplicate holds no connection.
SELECT `fingerprint`, `status`, `headers`, `body`,
    DATE_FORMAT(`created_at`, '%Y-%m-%d %H:%i:%s') AS dated
FROM `consign_idempotency`
WHERE `caller` = ?
    AND `token` = ?
/*M! LOCK IN SHARE MODE NOWAIT */ /*!80000 FOR SHARE NOWAIT */;
