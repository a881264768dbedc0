-- Purpose: deletes one page of transaction markers.
-- Locks: the write lock, for one page.
-- Index: primary key.
-- Guards: the age by `created_at`, which never changes, so that markers needed for a check-back are kept.
DELETE FROM "consign_transaction"
WHERE "transaction_key" IN (?)
    AND "created_at" < strftime('%Y-%m-%d %H:%M:%f000', 'now', ?);
