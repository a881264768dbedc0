-- Purpose: stores the response to an idempotent request, as the last write of its transaction.
-- Locks: the row, which is already locked.
-- Index: primary key.
-- Guards: if the database has already rolled the transaction back, no row changes and the caller does not commit.
UPDATE "consign_idempotency"
SET "status" = :status, "headers" = :headers, "body" = :body
WHERE "caller" = :caller
    AND "token" = :token
    AND "status" IS NULL;
