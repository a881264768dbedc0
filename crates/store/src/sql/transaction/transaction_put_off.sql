-- Purpose: postpones the next verification of the selected transactions.
-- Locks: rows by primary key; they are already locked.
-- Index: primary key.
UPDATE "consign_transaction"
SET "due_at" = @after(@utc_now, :delay),
    "attempts" = "attempts" + 1
WHERE "transaction_key" IN (:keys);
