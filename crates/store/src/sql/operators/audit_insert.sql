-- Purpose: records an operator's action, in the transaction that performs it.
-- Locks: only the new rows.
INSERT INTO "consign_audit" ("at", "actor", "action", "subject", "detail")
VALUES
-- @row
(@now, :actor, :action, :subject, :detail)
-- @end
;
