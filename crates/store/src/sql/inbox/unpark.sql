-- Purpose: deletes a parked message after it was processed.
-- Locks: the row.
-- Index: primary key.
-- Guards: the token, so that a row that was leased or parked again is kept.
DELETE FROM "consign_parked_delivery"
WHERE "id" = :id
    AND "lease_token" = :token;
