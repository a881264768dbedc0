-- Purpose: the marker of a request, the first write of its business transaction; no row where there is one.
-- Locks: the new row, until that transaction ends.
-- Guards: the primary key decides who runs. NOWAIT, as in request_select.sql: a plain INSERT would wait for a request that is
--   still running.
INSERT INTO `consign_idempotency` (`caller`, `token`, `fingerprint`)
SELECT ?, ?, ? FROM DUAL
WHERE NOT EXISTS (
    SELECT 1 FROM `consign_idempotency` WHERE `caller` = ? AND `token` = ?
    /*M! LOCK IN SHARE MODE NOWAIT */ /*!80000 FOR SHARE NOWAIT */
);
