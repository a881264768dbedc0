-- Purpose: deletes parked messages after they were processed.
-- Locks: the rows.
-- Index: primary key.
-- Guards: the token, so that a row that was leased or parked again is kept.
@delete_listed("consign_parked_delivery")
WHERE "id" IN (:ids)
    AND "lease_token" = :token;
