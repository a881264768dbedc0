-- Purpose: releases the lease on a parked message that was not processed.
-- Locks: the row.
-- Index: primary key.
-- Guards: the token, so that a newer lease is not released.
UPDATE "consign_parked_delivery"
SET "lease_token" = NULL,
    "locked_until" = NULL
WHERE "id" = :id
    AND "lease_token" = :token;
