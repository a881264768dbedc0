-- Purpose: the answer to a request, the last write of its business transaction.
-- Locks: its row, which is locked already.
-- Index: primary key.
-- Guards: it changes no row when the database has rolled the transaction back meanwhile, and then nothing is committed.
UPDATE `consign_idempotency`
SET `status` = ?, `headers` = ?, `body` = ?
WHERE `caller` = ?
    AND `token` = ?
    AND `status` IS NULL;
