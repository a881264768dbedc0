-- Purpose: deletes a receipt after its rows.
-- Locks: the receipt.
-- Index: primary key.
DELETE FROM consign_receipt
WHERE id = :id;
