-- Purpose: inserts an idempotency key, unless it exists, as the first write of the request's transaction.
-- Locks: the new row, until that transaction ends.
-- Guards: the primary key lets only one request run. NOWAIT avoids waiting for a duplicate request that is in progress.
INSERT INTO `consign_idempotency` (`caller`, `token`, `fingerprint`)
SELECT ?, ?, ? FROM DUAL
WHERE NOT EXISTS (
    SELECT 1 FROM `consign_idempotency` WHERE `caller` = ? AND `token` = ?
    /*M! LOCK IN SHARE MODE NOWAIT */ /*!80000 FOR SHARE NOWAIT */
);
