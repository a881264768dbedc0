-- Purpose: deletes one page of transaction markers.
-- Locks: the listed rows, by primary key ascending.
-- Index: primary key.
-- Guards: the age by `created_at`, which never changes, so that markers needed for a check-back are kept.
@delete_listed("consign_transaction")
WHERE "transaction_key" IN (:keys)
    AND "created_at" < @before(@utc_now, :age);
