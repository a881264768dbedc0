-- Purpose: records an operator's action, in the transaction that performs it.
-- Locks: the write lock, held by the operator's transaction.
INSERT INTO "consign_audit" ("at", "actor", "action", "subject", "detail")
VALUES
-- @row
(strftime('%Y-%m-%d %H:%M:%f000', 'now'), ?, ?, ?, ?)
-- @end
;
