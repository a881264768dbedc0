-- Purpose: the marker of a request.
-- Locks: its row, shared; under READ COMMITTED nothing where there is none.
-- Index: primary key.
-- Guards: NOWAIT: beside a request that is still running it fails at once, so that who waits holds no connection.
SELECT `fingerprint`, `status`, `headers`, `body`,
    DATE_FORMAT(`created_at`, '%Y-%m-%d %H:%i:%s') AS dated
FROM `consign_idempotency`
WHERE `caller` = ?
    AND `token` = ?
/*M! LOCK IN SHARE MODE NOWAIT */ /*!80000 FOR SHARE NOWAIT */;
