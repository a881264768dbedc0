-- Purpose: stores the response to an idempotent request, as the last write of its transaction.
-- Locks: the write lock, held by the transaction.
-- Index: primary key.
-- Guards: if the database has already rolled the transaction back, no row changes and the caller does not commit.
UPDATE "consign_idempotency"
SET "status" = ?, "headers" = ?, "body" = ?
WHERE "caller" = ?
    AND "token" = ?
    AND "status" IS NULL;
