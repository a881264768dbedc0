-- Purpose: deletes a parked message whose result or dead letter is durable, whichever process has leased it.
-- Locks: the row.
-- Index: primary key.
DELETE FROM "consign_parked_delivery"
WHERE "id" = :id;
